package cache

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"strconv"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/maypok86/otter/v2"
)

const (
	diskBlock = 4 << 10 // minimum space that a file occupies
	maxFiles  = 1 << 20 // bounds the in-memory index
)

// disk is a store with one file per value, in a directory that is unique to this process. It syncs
// nothing and does not persist its index, because a restart invalidates every entry anyway.
type disk struct {
	fs               vfs.FS
	dir, instanceDir string
	index            boundedMap[*file]
	last             atomic.Uint64 // number of the latest file
	leftovers        bool          // dir could contain other processes' files; used only by probe
}

type file struct {
	head
	number uint64
	size   int
}

func newDisk(on vfs.FS, dir string, bytes int64) *disk {
	if on == nil {
		on = vfs.Default
	}
	d := &disk{fs: on, dir: dir, instanceDir: strconv.FormatUint(rand.Uint64(), 16), leftovers: true}
	blocks := max(1, bytes/diskBlock)
	least := (blocks + maxFiles - 1) / maxFiles
	d.index = otter.Must(&otter.Options[key, *file]{
		MaximumWeight: uint64(blocks), Executor: syncExecutor,
		Weigher:    func(_ key, f *file) uint32 { return uint32(max(least, int64(f.size+diskBlock-1)/diskBlock)) },
		OnDeletion: func(e otter.DeletionEvent[key, *file]) { _ = d.fs.Remove(d.path(e.Value.number)) }, // on failure, the next process removes the file
	})
	return d
}

func (d *disk) path(number uint64) string {
	return d.fs.PathJoin(d.dir, d.instanceDir, strconv.FormatUint(number, 10))
}

func (d *disk) get(_ context.Context, k key) ([]byte, error) {
	f, ok := d.index.GetIfPresent(k)
	if !ok {
		return nil, nil
	}
	sealed, err := d.read(f.number)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return sealed, err
}

func (d *disk) read(number uint64) ([]byte, error) {
	f, err := d.fs.Open(d.path(number))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	sealed, err := io.ReadAll(io.LimitReader(f, maxSealed))
	if err != nil {
		return nil, err
	}
	return sealed, nil
}

func (d *disk) put(_ context.Context, k key, sealed []byte, h *head) error {
	number, err := d.write(sealed)
	if err == nil {
		d.index.Set(k, &file{*h, number, len(sealed)})
	}
	return err
}

// write creates a new file with data. On error, it leaves no file behind.
func (d *disk) write(data []byte) (number uint64, err error) {
	number = d.last.Add(1)
	f, err := d.fs.Create(d.path(number), vfs.WriteCategoryUnspecified)
	if errors.Is(err, fs.ErrNotExist) { // first write, or the directory was deleted
		if err = d.fs.MkdirAll(d.fs.PathJoin(d.dir, d.instanceDir), 0o700); err == nil {
			f, err = d.fs.Create(d.path(number), vfs.WriteCategoryUnspecified)
		}
	}
	if err != nil {
		return 0, err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err != nil {
		_ = d.fs.Remove(d.path(number))
	}
	return number, err
}

func (d *disk) probe(context.Context) (read, write error) {
	if d.leftovers {
		d.leftovers = d.removeLeftovers() != nil
	}
	number, err := d.write(make([]byte, diskBlock))
	if err != nil {
		return nil, err
	}
	_, read = d.read(number)
	return read, d.fs.Remove(d.path(number))
}

func (d *disk) removeLeftovers() error {
	names, err := d.fs.List(d.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		if name != d.instanceDir {
			err = errors.Join(err, d.fs.RemoveAll(d.fs.PathJoin(d.dir, name)))
		}
	}
	return err
}

func (d *disk) describe() (name, advice string) {
	return "the cache in " + d.dir, "free space on that disk, or lower cache.disk"
}

func (*disk) close() {}

// remove evicts k. Both remove and sweep can be called on a nil disk.
func (d *disk) remove(k key) {
	if d != nil {
		d.index.Invalidate(k)
	}
}

func (d *disk) sweep(stays func(h *head, size int) bool) {
	if d == nil {
		return
	}
	for k, f := range d.index.All() {
		if !stays(&f.head, f.size) {
			d.index.Invalidate(k)
		}
	}
}
