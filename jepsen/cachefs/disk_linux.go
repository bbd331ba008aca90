package cachefs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// A Disk is one file system. It may be used by any number of processes; Fail and
// Close only when none has a file of it open.
type Disk struct {
	dir    string
	size   int64
	delay  atomic.Int64 // ns more for each fsync
	late   atomic.Int64 // fsyncs that it made longer
	server *fuse.Server

	mu   sync.Mutex // all of the tree below, and used
	root *folder
	used int64 // bytes of files, at most
}

// Usable says why no disk can be mounted here, nil if one can.
func Usable() error {
	f, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return f.Close()
}

// Mount mounts an empty disk of size bytes on dir.
func Mount(dir string, size int64) (*Disk, error) {
	d := &Disk{dir: dir, size: size}
	d.root = newFolder(d)
	return d, d.mount()
}

// attributes are cached for that long: nobody but the kernel changes them.
const attributes = time.Second

func (d *Disk) mount() error {
	timeout := attributes
	server, err := fs.Mount(d.dir, d.root, &fs.Options{
		EntryTimeout: &timeout, AttrTimeout: &timeout,
		DirectMountStrict: true, DisableXAttrs: true, FsName: "cachefs", Name: "cachefs", MaxWrite: 1 << 20,
	})
	d.server = server
	return err
}

// Delay makes each fsync from now on take that much longer; 0 ends it.
func (d *Disk) Delay(more time.Duration) { d.delay.Store(int64(more)) }

// Delayed is how many fsyncs Delay has made longer so far.
func (d *Disk) Delayed() int64 { return d.late.Load() }

// Fail is a power failure, and the start after it. Of what was not synced, each
// page and each directory is kept with probability kept; 0 takes everything.
func (d *Disk) Fail(rng *rand.Rand, kept float64) (Loss, error) {
	if err := d.Close(); err != nil {
		return Loss{}, err
	}
	d.mu.Lock()
	f := failure{rng: rng, kept: kept, copies: make(map[*file]*file)}
	d.root = f.folder(d.root)
	d.mu.Unlock()
	return f.loss, d.mount()
}

// unmountLimit bounds how long the last process may take to let go.
const unmountLimit = 5 * time.Second

// Close unmounts the disk. What it held is forgotten with d.
func (d *Disk) Close() error {
	var err error
	for end := time.Now().Add(unmountLimit); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if err = d.server.Unmount(); err == nil {
			d.server.Wait()
			return nil
		}
	}
	return errors.Join(fmt.Errorf("%s cannot be unmounted", d.dir), err)
}

// grow takes more bytes and reports whether the disk has them. The caller holds mu.
func (d *Disk) grow(more int64) bool {
	if d.used+more > d.size {
		d.used = d.root.bytes() // files that were removed are not counted any more
	}
	if d.used+more > d.size {
		return false
	}
	d.used += more
	return true
}
