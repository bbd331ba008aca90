package fsm

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A tableDisk is a disk that has no room for tables while full is set.
type tableDisk struct {
	full              atomic.Bool
	attempts, notices atomic.Int64
}

// open opens a state on that disk, and applies an entry that is only in the WAL.
func (d *tableDisk) open(t *testing.T, cause error) (*Machine, Options) {
	o := testOptions(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") && d.full.Load() {
			d.attempts.Add(1)
			return cause
		}
		return nil
	})))
	o.Notice = func(string) { d.notices.Add(1) }
	m, err := Open("state", o)
	if err != nil {
		t.Fatal(err)
	}
	p := propose(&RegisterEntry{Entry: record.Entry{Type: record.TypeTool, Key: "k"}})
	if _, err := m.Apply([]Entry{envelopeEntry(t, 1, 0, p)}); err != nil {
		t.Fatal(err)
	}
	d.full.Store(true)
	return m, o
}

func TestOpenOnAFullDiskFailsUnlessRoomIsMade(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		synctest.Test(t, func(t *testing.T) {
			var disk tableDisk
			m, o := disk.open(t, cause)
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
			if _, err := Open("state", o); !errors.Is(err, cause) {
				t.Errorf("Open = %v, want %v", err, cause)
			}
			disk.full.Store(false)
			time.Sleep(time.Minute) // the abandoned open ends

			m, err := Open("state", o)
			if err != nil || m.Meta().Index != 1 {
				t.Fatalf("with free space, Open = %v, or the entry is lost", err)
			}
			_ = m.Close()

			m, o = disk.open(t, cause)
			_ = m.Close()
			o.MakeRoom = func() { disk.full.Store(false) }
			m, err = Open("state", o)
			if err != nil {
				t.Fatalf("after MakeRoom, Open = %v", err)
			}
			_ = m.Close()
		})
	}
}

func TestFailedFlushIsRetriedWithPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk tableDisk
		m, _ := disk.open(t, syscall.ENOSPC)
		defer func() { _ = m.Close() }()
		flushed, err := pebbleDB(m.current.db).AsyncFlush()
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if attempts, notices := disk.attempts.Load(), disk.notices.Load(); attempts > 40 || notices > 6 || notices == 0 {
			t.Errorf("a minute had %d attempts and %d notices", attempts, notices)
		}
		disk.full.Store(false)
		<-flushed
	})
}

// Pebble must not see an error after its flush, because its cleanup makes other goroutines panic.
func TestDiskThatFillsAfterTheFlushFailsTheOpen(t *testing.T) {
	for _, step := range []struct {
		kind   errorfs.OpKind
		suffix string
	}{{errorfs.OpCreate, ".log"}, {errorfs.OpCreate, ".dbtmp"}, {errorfs.OpFileWrite, ".dbtmp"}} {
		m, o := new(tableDisk).open(t, nil)
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		disk := o.FS
		o.FS = errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == step.kind && strings.HasSuffix(op.Path, step.suffix) {
				return syscall.ENOSPC
			}
			return nil
		}))
		if _, err := Open("state", o); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%v: Open = %v", step, err)
		}
		o.FS = disk
		if m, err := Open("state", o); err == nil {
			t.Errorf("%v: Pebble has cleaned up after the error", step)
			_ = m.Close()
		}
	}
}
