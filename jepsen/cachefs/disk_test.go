//go:build linux

package cachefs_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/jepsen/cachefs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// mount gives a disk of 1 MiB, or skips the test where none can be had.
func mount(t *testing.T) (*cachefs.Disk, string) {
	t.Helper()
	dir := t.TempDir()
	if err := cachefs.Usable(); err != nil || os.Geteuid() != 0 {
		prereq.Missing(t, "cannot use /dev/fuse (user %d, error %v); run the test as root on a machine with FUSE", os.Geteuid(), err)
	}
	d, err := cachefs.Mount(dir, 1<<20)
	if err != nil {
		prereq.Missing(t, "cannot mount a FUSE disk: %v; run the test with the capability CAP_SYS_ADMIN", err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d, dir
}

func fail(t *testing.T, d *cachefs.Disk, kept float64) cachefs.Loss {
	t.Helper()
	loss, err := d.Fail(rand.New(rand.NewPCG(1, 1)), kept)
	if err != nil {
		t.Fatal(err)
	}
	return loss
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func syncDir(t *testing.T, dir string) {
	t.Helper()
	f, err := os.Open(dir)
	must(t, err)
	must(t, f.Sync())
	must(t, f.Close())
}

// synced makes a file that survives.
func synced(t *testing.T, dir, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	f, err := os.Create(path)
	must(t, err)
	_, err = f.Write(content)
	must(t, err)
	must(t, f.Sync())
	must(t, f.Close())
	syncDir(t, dir)
	return path
}

func TestWhatWasSyncedSurvivesAPowerFailureAndNothingElseDoes(t *testing.T) {
	d, dir := mount(t)
	content := bytes.Repeat([]byte("abcdefgh"), 2000)
	path := synced(t, dir, "log", content)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	_, err = f.WriteAt([]byte("XXXX"), 5000) // in the midst
	must(t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte("Y"), 9000), int64(len(content)-10)) // over the end
	must(t, err)
	must(t, f.Close())
	if loss := fail(t, d, 0); loss.Pages == 0 || loss.Names != 0 || loss.Kept != 0 {
		t.Errorf("lost %v", loss)
	}
	got, err := os.ReadFile(path)
	must(t, err)
	if !bytes.Equal(got, content) {
		t.Errorf("%d bytes after the failure, want the %d that were synced", len(got), len(content))
	}
}

func TestATruncationThatWasNotSyncedIsUndone(t *testing.T) {
	d, dir := mount(t)
	content := bytes.Repeat([]byte("0123456789abcdef"), 1000)
	path := synced(t, dir, "log", content)
	must(t, os.Truncate(path, 100))
	must(t, os.Truncate(path, 20000))
	fail(t, d, 0)
	got, err := os.ReadFile(path)
	must(t, err)
	if !bytes.Equal(got, content) {
		t.Errorf("%d bytes after the failure, want the %d that were synced", len(got), len(content))
	}
}

func TestANameIsSafeWhenItsDirectoryWasSynced(t *testing.T) {
	d, dir := mount(t)
	old := synced(t, dir, "old", []byte("old"))
	must(t, os.WriteFile(filepath.Join(dir, "new"), []byte("new"), 0o600))
	must(t, os.Rename(filepath.Join(dir, "new"), old))
	must(t, os.Mkdir(filepath.Join(dir, "folder"), 0o700))
	if loss := fail(t, d, 0); loss.Names != 2 {
		t.Errorf("lost %v, want the rename and the folder", loss)
	}
	if got, err := os.ReadFile(old); err != nil || string(got) != "old" {
		t.Errorf("the file that was replaced: %q, %v", got, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "folder")); !os.IsNotExist(err) {
		t.Errorf("a folder that was not synced: %v", err)
	}
	must(t, os.Remove(old))
	syncDir(t, dir)
	fail(t, d, 0)
	if _, err := os.Stat(old); !os.IsNotExist(err) {
		t.Errorf("a file whose removal was synced: %v", err)
	}
}

func TestAPartOfWhatWasNotSyncedMayHaveReachedTheDisk(t *testing.T) {
	d, dir := mount(t)
	path := synced(t, dir, "log", make([]byte, 100*4096))
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte("Y"), 100*4096), 0)
	must(t, err)
	must(t, f.Close())
	loss := fail(t, d, 0.5)
	got, err := os.ReadFile(path)
	must(t, err)
	if kept := bytes.Count(got, []byte("Y")) / 4096; loss.Pages < 20 || loss.Kept != kept || loss.Pages+kept != 100 {
		t.Errorf("lost %v; %d pages are new", loss, kept)
	}
}

func TestAFullDiskSaysSo(t *testing.T) {
	_, dir := mount(t)
	path := filepath.Join(dir, "filler")
	err := os.WriteFile(path, make([]byte, 2<<20), 0o600)
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("2 MiB on a disk of 1 MiB: %v", err)
	}
	must(t, os.Remove(path))
	must(t, os.WriteFile(path, make([]byte, 1<<19), 0o600))
	var st syscall.Statfs_t
	must(t, syscall.Statfs(dir, &st))
	if st.Bavail != 1<<19/4096 {
		t.Errorf("%d pages are free", st.Bavail)
	}
}
