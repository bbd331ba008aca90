package fsm

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// sealing puts a file system around disks that seals by one data key, as a node's does from start to start.
func sealing(t *testing.T) func(vfs.FS) vfs.FS {
	key, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	settings, keys := atrest.Settings{Roots: seal.NewRing(key)}, vfs.NewMem()
	if _, err := atrest.Create(atrest.Place{FS: keys}, settings, false); err != nil {
		t.Fatal(err)
	}
	return func(disk vfs.FS) vfs.FS {
		store, err := atrest.Open(atrest.Place{FS: keysBeside{disk, keys}}, settings)
		if err != nil {
			t.Fatal(err)
		}
		return store.FS()
	}
}

// keysBeside is a disk whose data keys lie elsewhere, out of reach of its crashes.
type keysBeside struct {
	vfs.FS
	keys vfs.FS
}

func (fs keysBeside) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	if name == atrest.KeysFile {
		return fs.keys.Open(name)
	}
	return fs.FS.Open(name, options...)
}

func TestCrashLeavesAPrefixOnASealedDisk(t *testing.T) { crashLeavesAPrefix(t, sealing(t)) }

func TestAPageThatDoesNotVerifyIsDamageToPebble(t *testing.T) {
	disk, around := vfs.NewMem(), sealing(t)
	m := openTest(t, around(disk))
	for i := range 300 {
		accepted(t, m, &RegisterEntry{Entry: record.Entry{Type: record.TypeTool, Key: testID(i).String()}})
	}
	if err := pebbleDB(m.current.db).Flush(); err != nil {
		t.Fatal(err)
	}
	dir := m.current.dir
	closeTest(t, m)

	var told atomic.Bool
	o := testOptions(t, around(disk))
	o.Fatal = func(err error) { told.Store(fault.Of(err) == fault.Integrity) }
	names, _ := disk.List(dir)
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			f, _ := disk.OpenReadWrite(disk.PathJoin(dir, name), vfs.WriteCategoryUnspecified)
			data, _ := io.ReadAll(f)
			if _, err := f.WriteAt([]byte{^data[4096+40]}, 4096+40); err != nil || f.Close() != nil {
				t.Fatal(err)
			}
		}
	}
	m, err := Open("state", o)
	if err == nil {
		defer m.Close()
		_, err = m.Scrub(t.Context(), nil)
	}
	if fault.Of(err) != fault.Integrity || !strings.Contains(err.Error(), "failed authentication") || !told.Load() {
		t.Errorf("a changed page gives %v, and Fatal was told: %v; want damage from both", err, told.Load())
	}
}
