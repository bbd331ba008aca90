package authserver

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// restore serves further reads from a copy of the state on a new timeline.
func (w *world) restore() {
	snapshot, err := w.Machine.Snapshot()
	w.check(err)
	defer snapshot.Close()
	var stream bytes.Buffer
	_, err = snapshot.WriteTo(&stream)
	w.check(err)
	options := fsm.Options{FS: vfs.NewMem(), Fatal: func(err error) { w.t.Error(err) }}
	_, err = fsm.Seed("state", options, fsm.Origin{Stream: &stream, Settle: func(m fsm.Meta) (fsm.Meta, error) {
		m.Timeline.Number++
		return m, nil
	}})
	w.check(err)
	machine, err := fsm.Open("state", options)
	w.check(err)
	w.t.Cleanup(func() {
		synctest.Wait() // background readers stop first
		w.check(machine.Close())
	})
	w.restored.Store(&solo.Replica{Machine: machine})
	w.auth.Changed([]fsm.Change{{Kind: fsm.ChangedAll}})
}

func TestARestoreEndsBrowserSessions(t *testing.T) {
	withUsers(t, corp, func(t *testing.T, w *world) {
		id, _, err := w.identify("ann")
		w.check(err)
		w.authenticated(id.Credentials)
		w.restore()
		if got := w.caller(id.Credentials); got != "unauthenticated" {
			t.Errorf("after a restore, the browser's caller is %s", got)
		}
	})
}
