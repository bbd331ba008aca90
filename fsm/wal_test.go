package fsm

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// TestADiskThatWasFullForAMomentEndsTheNodeInWords, not in a panic of some later commit.
func TestADiskThatWasFullForAMomentEndsTheNodeInWords(t *testing.T) {
	var full atomic.Bool
	o := testOptions(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".log") && full.CompareAndSwap(true, false) {
			return syscall.ENOSPC
		}
		return nil
	})))
	told := make(chan error, 10)
	o.Fatal = func(err error) { told <- err }
	m, err := Open("state", o)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	full.Store(true)
	for index := uint64(1); err == nil && index < 100_000; index++ {
		p := propose(&RegisterEntry{Entry: record.Entry{Type: record.TypeTool, Key: fmt.Sprint("k", index)}})
		_, err = m.Apply([]Entry{envelopeEntry(t, index, 0, p)})
	}
	if err == nil {
		t.Fatal("entries are applied as if nothing had happened")
	}
	for _, err := range []error{err, <-told} {
		if !strings.Contains(err.Error(), "cannot write the state: no space left on device") {
			t.Error(err)
		}
	}
}

// A smallDisk reports free bytes of available space, or an error if free is 0.
type smallDisk struct {
	vfs.FS
	free uint64
}

func (d smallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if d.free == 0 {
		return vfs.DiskUsage{}, vfs.ErrUnsupported
	}
	return vfs.DiskUsage{AvailBytes: d.free}, nil
}

func TestWALReservesSpaceOnlyIfThereIsPlenty(t *testing.T) {
	for free, want := range map[uint64]bool{0: false, 2 << 20: false, 1 << 30: true} {
		var reserved bool
		disk := smallDisk{free: free, FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			reserved = reserved || op.Kind == errorfs.OpFilePreallocate
			return nil
		}))}
		f, err := walFS{disk, &store{o: &Options{FS: disk}}}.Create("000001.log", vfs.WriteCategoryUnspecified)
		if err == nil {
			err = errors.Join(f.Preallocate(0, 1<<20), f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		if reserved != want {
			t.Errorf("with %d bytes free, reserved space: %v, want %v", free, reserved, want)
		}
	}
}
