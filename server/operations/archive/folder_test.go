package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

// A new leader whose file server is not mounted sees an empty folder, as the first one of
// the cluster did.
func TestALeaderWhoseFolderIsNotMountedArchivesNothingOnItsOwnDisk(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.disk = blob.OpenFolder("/archive", vfs.NewMem())
		w.write(1, 10)
		if err := w.led(w.archiver(PITR{}), time.Minute); err != nil || !w.archived() {
			t.Fatalf("archived %v, %v", w.archived(), err)
		}
		before, own := w.place(), vfs.NewMem()
		w.disk = blob.OpenFolder("/archive", own)
		a := w.archiver(PITR{})
		depose := w.serve(a.Run, a.Rebase, a.Check)
		w.write(1, 10)
		time.Sleep(5 * time.Minute)
		if alarm := w.raised.now(raftnode.AlarmArchive); !strings.Contains(alarm, "check that it is mounted") {
			t.Errorf("the alarm is %q", alarm)
		}
		if alarm := w.raised.now(raftnode.AlarmHistory); alarm != "" {
			t.Errorf("what is not mounted is called lost: %q", alarm)
		}
		if _, err := a.Probe(t.Context()); err == nil {
			t.Error("the destination passes its test")
		}
		depose()
		if at := w.place(); at.Sequence != before.Sequence || at.Backup.ID != before.Backup.ID {
			t.Errorf("the cluster relies on what is not in its destination: %+v", at)
		}
		if names, err := own.List("/"); err != nil || len(names) > 0 {
			t.Errorf("on the disk of the node are %v, %v", names, err)
		}
	})
}
