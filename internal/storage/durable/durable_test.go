package durable

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// afterCrash returns the content of path after a power failure that loses all unsynced changes.
func afterCrash(fs *vfs.MemFS, path string) string {
	f, err := fs.CrashClone(vfs.CrashCloneCfg{}).Open(path)
	if err != nil {
		return "missing"
	}
	defer f.Close()
	data, _ := io.ReadAll(f)
	return string(data)
}

func TestChangesSurviveAPowerFailure(t *testing.T) {
	fs := vfs.NewCrashableMem()
	expect := func(path, want string) {
		t.Helper()
		if got := afterCrash(fs, path); got != want {
			t.Errorf("after a crash, %s is %q, want %q", path, got, want)
		}
	}
	check(t, MkdirAll(fs, "a/b/c", 0o700))
	old := "missing"
	for _, content := range []string{"first", "second"} {
		check(t, ReplaceIn(fs, "a/b/c/file", []byte(content), func(string) error { expect("a/b/c/file", old); return nil }))
		expect("a/b/c/file", content)
		old = content
	}
	check(t, Rename(fs, "a/b/c/file", "a/moved"))
	expect("a/moved", "second")
	expect("a/b/c/file", "missing")
}

func TestOnlyAnImpossibleDirectorySyncIsIgnored(t *testing.T) {
	for _, test := range []struct {
		op      errorfs.OpKind
		err     error
		ignored bool
	}{
		{errorfs.OpFileSync, syscall.EINVAL, true},
		{errorfs.OpFileSync, syscall.ENOTSUP, true},
		{errorfs.OpOpenDir, syscall.EACCES, true},
		{errorfs.OpFileSync, syscall.EIO, false},
		{errorfs.OpFileSync, syscall.ENOSPC, false},
		{errorfs.OpOpenDir, syscall.EMFILE, false},
	} {
		fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == test.op && op.Path != "dir/file"+TempSuffix {
				return test.err
			}
			return nil
		}))
		for _, err := range []error{MkdirAll(fs, "dir", 0o700), ReplaceIn(fs, "dir/file", nil, nil), Rename(fs, "dir/file", "moved")} {
			if test.ignored && err != nil || !test.ignored && !errors.Is(err, test.err) {
				t.Errorf("with %q, the result is %v", test.err, err)
			}
		}
	}
}

func TestFailedReplacementChangesNothing(t *testing.T) {
	failure := errors.New("failure")
	for _, suffix := range []string{"", ".new"} {
		dir := t.TempDir()
		path := filepath.Join(dir, "file")
		check(t, WriteFile(path, []byte("old"), 0o600))
		for _, err := range []error{
			ReplaceWith(path, Options{Suffix: suffix}, func(*os.File) error { return failure }),
			Replace(path, []byte("new"), Options{Suffix: suffix, Check: func(string) error { return failure }}),
		} {
			if !errors.Is(err, failure) {
				t.Errorf("the error is %v", err)
			}
		}
		data, _ := os.ReadFile(path)
		if entries, _ := os.ReadDir(dir); string(data) != "old" || len(entries) != 1 {
			t.Errorf("the file has %q, and the directory %v", data, entries)
		}
	}
}

func TestTemporaryNamesAndModes(t *testing.T) {
	for _, test := range []struct {
		o    Options
		temp string
		mode os.FileMode
	}{
		{Options{}, ".file.[0-9]*", 0o600},
		{Options{Suffix: ".*.partial", Mode: 0o666}, ".file.[0-9]*.partial", 0o666},
		{Options{Suffix: ".new"}, "file.new", 0o600},
	} {
		path := filepath.Join(t.TempDir(), "file")
		test.o.Check = func(temp string) error {
			if ok, _ := filepath.Match(test.temp, filepath.Base(temp)); !ok || filepath.Dir(temp) != filepath.Dir(path) {
				t.Errorf("the temporary file is %s, want %s", temp, test.temp)
			}
			return nil
		}
		check(t, Replace(path, []byte("new"), test.o))
		info, err := os.Stat(path)
		check(t, err)
		if info.Mode() != test.mode || info.Size() != 3 {
			t.Errorf("%s: the mode is %v, and the size %d", test.temp, info.Mode(), info.Size())
		}
	}
}

// watchedDirs records the directories that are opened.
type watchedDirs struct {
	system
	opened *[]string
}

func (w watchedDirs) OpenDir(name string) (*os.File, error) {
	*w.opened = append(*w.opened, name)
	return os.Open(name)
}

func TestWritersOfTheOperatingSystemSyncTheDirectory(t *testing.T) {
	var opened []string
	OS = watchedDirs{opened: &opened}
	defer func() { OS = system{} }()
	dir := t.TempDir()
	check(t, Replace(filepath.Join(dir, "a"), nil, Options{}))
	check(t, WriteFile(filepath.Join(dir, "b"), nil, 0o600))
	if len(opened) != 2 || opened[0] != dir || opened[1] != dir {
		t.Errorf("synced %v, want %s twice", opened, dir)
	}
}
