package fsm

import (
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

func TestOpenReadOnlyOnAFullDisk(t *testing.T) {
	crashed := vfs.NewCrashableMem()
	m := openTest(t, crashed)
	empty := fingerprint(t, m)
	accepted(t, m, &CreateSession{Session: testSession(1, testActor)})
	written := fingerprint(t, m)
	if err := m.Sync(); err != nil {
		t.Fatal(err)
	}
	crashed = crashed.CrashClone(vfs.CrashCloneCfg{}) // the session is only in the WAL
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	unfinished := vfs.NewMem()
	if err := durable.MkdirAll(unfinished, "state", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := writePointer(unfinished, "state", firstDB); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		fs   vfs.FS
		want string
	}{
		"after a crash":         {crashed, written},
		"no directory":          {vfs.NewMem(), empty},
		"crash during creation": {unfinished, empty},
	} {
		t.Run(name, func(t *testing.T) {
			full := errorfs.Wrap(c.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpLock && op.Kind != errorfs.OpFileClose {
					return syscall.ENOSPC
				}
				return nil
			}))
			m, err := OpenReadOnly("state", testOptions(t, full))
			if err != nil {
				t.Fatal(err)
			}
			if got := fingerprint(t, m); got != c.want {
				t.Errorf("got state %s, want %s", got, c.want)
			}
			if err := m.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}
