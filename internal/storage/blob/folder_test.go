package blob_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/storage/blob/blobtest"
)

func TestFolderKeepsTheContract(t *testing.T) {
	blobtest.Test(t, func(t *testing.T) blob.Store {
		return blob.OpenFolder(filepath.Join(t.TempDir(), "new", "archive"), nil)
	})
}

// Everything that was not synced is lost in the crash.
func TestWhatIsPutSurvivesACrash(t *testing.T) {
	for _, when := range []blob.Condition{blob.Replace, blob.IfAbsent} {
		mem := vfs.NewCrashableMem()
		f := blob.OpenFolder("/archive", mem)
		if err := f.Put(t.Context(), "a/b/c", strings.NewReader("x"), when); err != nil {
			t.Fatal(err)
		}
		if err := f.Put(t.Context(), "a/gone", strings.NewReader("x"), when); err != nil {
			t.Fatal(err)
		}
		if err := f.Delete(t.Context(), "a/gone"); err != nil {
			t.Fatal(err)
		}
		f = blob.OpenFolder("/archive", mem.CrashClone(vfs.CrashCloneCfg{}))
		if body, err := f.Get(t.Context(), "a/b/c", blob.Range{}); err != nil {
			t.Errorf("condition %d: %v", when, err)
		} else if data, err := io.ReadAll(body); err != nil || string(data) != "x" {
			t.Errorf("condition %d: %q, %v", when, data, err)
		}
		if _, err := f.Stat(t.Context(), "a/gone"); fault.Of(err) != fault.NotFound {
			t.Errorf("condition %d: a deleted object came back: %v", when, err)
		}
	}
}

// crashingBody crashes the file system in the middle of a Put.
type crashingBody struct {
	io.Reader
	crash func()
}

func (c crashingBody) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	if err == io.EOF {
		c.crash()
	}
	return n, err
}

func TestACrashDuringPutLeavesWhatWasThere(t *testing.T) {
	mem := vfs.NewCrashableMem()
	f := blob.OpenFolder("/archive", mem)
	if err := f.Put(t.Context(), "object", strings.NewReader("old"), blob.Replace); err != nil {
		t.Fatal(err)
	}
	var after *vfs.MemFS
	body := crashingBody{strings.NewReader("new"), func() {
		after = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 2))})
	}}
	if err := f.Put(t.Context(), "object", body, blob.Replace); err != nil {
		t.Fatal(err)
	}
	f = blob.OpenFolder("/archive", after)
	got, err := blob.ReadAll(t.Context(), f, "object", 100)
	if err != nil || string(got) != "old" {
		t.Errorf("after the crash it is %q, %v", got, err)
	}
	for info, err := range f.List(t.Context(), "", "") {
		if err != nil || info.Name != "object" {
			t.Errorf("the list has %+v, %v", info, err)
		}
	}
}

func TestLeftoversAreRemovedADayLater(t *testing.T) {
	dir := t.TempDir()
	incoming := filepath.Join(dir, ".incoming")
	if err := os.Mkdir(incoming, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, age := range map[string]time.Duration{"old": 25 * time.Hour, "young": time.Hour} {
		path := filepath.Join(incoming, name)
		if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	if err := blob.OpenFolder(dir, nil).Put(t.Context(), "object", strings.NewReader("x"), blob.Replace); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(incoming)
	if err != nil || len(entries) != 1 || entries[0].Name() != "young" {
		t.Errorf("left is %v, %v", entries, err)
	}
}

func TestPutLeavesNothingInIncoming(t *testing.T) {
	dir := t.TempDir()
	f := blob.OpenFolder(dir, nil)
	for _, when := range []blob.Condition{blob.Replace, blob.IfAbsent, blob.IfAbsent} {
		_ = f.Put(t.Context(), "object", strings.NewReader("x"), when)
	}
	_ = f.Put(t.Context(), "object", io.MultiReader(strings.NewReader("x"), crashingBody{bytes.NewReader(nil), func() {}}, brokenReader{}), blob.Replace)
	entries, err := os.ReadDir(filepath.Join(dir, ".incoming"))
	if err != nil || len(entries) != 0 {
		t.Errorf("left is %v, %v", entries, err)
	}
}

type brokenReader struct{}

func (brokenReader) Read([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }

func TestForeignFilesAreNotListed(t *testing.T) {
	dir := t.TempDir()
	f := blob.OpenFolder(dir, nil)
	for _, name := range []string{"read me.txt", ".DS_Store", "object"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var names []string
	for info, err := range f.List(t.Context(), "", "") {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, info.Name)
	}
	if !slices.Equal(names, []string{"object"}) {
		t.Errorf("the list is %v", names)
	}
}

func TestFolderThatCannotBeWrittenIsForbidden(t *testing.T) {
	readOnly := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return fs.ErrPermission
		}
		return nil
	})
	f := blob.OpenFolder("archive", errorfs.Wrap(vfs.NewMem(), readOnly))
	if err := f.Put(t.Context(), "object", strings.NewReader("x"), blob.Replace); fault.Of(err) != fault.Forbidden {
		t.Errorf("Put = %v", err)
	}
	steps, err := blob.Probe(t.Context(), f)
	if hint := fault.As(err).Hint; len(steps) != 1 || steps[0].Permission != "write" || !strings.Contains(hint, "chown -R") || strings.Contains(hint, "s3:") {
		t.Errorf("the probe tried %+v and says %q", steps, hint)
	}
}

// A hard mount of a file server that has died answers when that is back.
func TestADeadFileServerHoldsNobody(t *testing.T) {
	for name, use := range map[string]func(context.Context, *blob.Folder) error{
		"put": func(ctx context.Context, f *blob.Folder) error {
			return f.Put(ctx, "b", strings.NewReader("x"), blob.Replace)
		},
		"get":    func(ctx context.Context, f *blob.Folder) error { _, err := blob.ReadAll(ctx, f, "a", 10); return err },
		"stat":   func(ctx context.Context, f *blob.Folder) error { _, err := f.Stat(ctx, "a"); return err },
		"delete": func(ctx context.Context, f *blob.Folder) error { return f.Delete(ctx, "b") },
		"list": func(ctx context.Context, f *blob.Folder) (err error) {
			for _, e := range f.List(ctx, "", "") {
				err = e
			}
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var dead atomic.Bool
			back := make(chan struct{})
			f := blob.OpenFolder("/archive", errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(errorfs.Op) error {
				if dead.Load() {
					<-back
				}
				return nil
			})))
			if err := f.Put(t.Context(), "a", strings.NewReader("x"), blob.Replace); err != nil {
				t.Fatal(err)
			}
			dead.Store(true)
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := use(ctx, f); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > 2*time.Minute {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
			began = time.Now()
			if err := use(t.Context(), f); fault.Of(err) != fault.Unreachable || time.Since(began) > 0 {
				t.Errorf("%s while another hangs: %v after %v", name, err, time.Since(began))
			}
			dead.Store(false)
			close(back)
			synctest.Wait()
			if err := use(t.Context(), f); err != nil {
				t.Errorf("%s when the server is back: %v", name, err)
			}
		})
	}
}

// The file server may come back last after a power failure.
func TestAFolderIsOpenedWhileItIsAway(t *testing.T) {
	away := true
	f := blob.OpenFolder("/archive", errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(errorfs.Op) error {
		if away {
			return syscall.EIO
		}
		return nil
	})))
	if err := f.Put(t.Context(), "a", strings.NewReader("x"), blob.Replace); fault.Of(err) != fault.Unavailable {
		t.Errorf("Put while it is away = %v", err)
	}
	away = false
	if err := f.Put(t.Context(), "a", strings.NewReader("x"), blob.Replace); err != nil {
		t.Errorf("Put when it is back = %v", err)
	}
}

// What a process wrote below the mount point would be lost when the machine is.
func TestAFolderThatIsNotMountedAnyMoreIsNotMadeAgain(t *testing.T) {
	disk := vfs.NewMem()
	f := blob.OpenFolder("/archive", disk)
	if err := f.Put(t.Context(), "a", strings.NewReader("x"), blob.Replace); err != nil {
		t.Fatal(err)
	}
	if err := disk.RemoveAll("/archive"); err != nil {
		t.Fatal(err)
	}
	if err := f.Put(t.Context(), "b", strings.NewReader("x"), blob.Replace); err == nil {
		t.Error("an object was put where the file server was")
	}
	restarted := blob.OpenFolder("/archive", disk)
	restarted.Expect()
	for _, err := range restarted.List(t.Context(), "", "") {
		if err == nil || !strings.Contains(err.Error(), "check that it is mounted") {
			t.Errorf("the list of a folder that is not mounted: %v", err)
		}
	}
	if _, err := restarted.Stat(t.Context(), "a"); fault.Of(err) == fault.NotFound {
		t.Errorf("an object of a folder that is not mounted is called missing: %v", err)
	}
	if err := restarted.Put(t.Context(), "b", strings.NewReader("x"), blob.Replace); err == nil || !strings.Contains(err.Error(), "check that it is mounted") {
		t.Errorf("another process, which was told of the objects, puts one there: %v", err)
	}
	if err := disk.MkdirAll("/archive/.incoming", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := restarted.Put(t.Context(), "b", strings.NewReader("x"), blob.Replace); err != nil {
		t.Errorf("a folder that was begun by hand: %v", err)
	}
}
