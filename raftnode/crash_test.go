//go:build failpoint

package raftnode

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
)

// A node that loses power at any step of installing a snapshot, with all bytes that
// were not synced, starts again and installs it, or finds it installed; nothing that
// was acknowledged is lost.
func TestANodeThatCrashesInAnInstallGoesOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, point := range []string{"raftnode/install", "raftnode/marked", "raftnode/installed"} {
			c := form(t, cutEarly)
			f := c.follower()
			f.put("before")
			f.crash()
			leader := c.leader(f.name)
			for i := range outrun {
				leader.put(fmt.Sprint("k", i))
			}
			c.eventually("the leader has cut its log", func() bool { return leader.node.Status().FirstIndex > 40 })
			reached := make(chan *vfs.MemFS, 1)
			if err := failpoint.Hook(point, func() error {
				select {
				case reached <- f.fs.CrashClone(vfs.CrashCloneCfg{}):
				default:
				}
				return errPower
			}); err != nil {
				t.Fatal(err)
			}
			f.start(3, three...)
			disk := <-reached
			f.crash()
			failpoint.Clear(point)
			f.fs = disk
			f.start(3, three...)
			c.ready(f.name)
			for _, key := range []string{"before", "k0", fmt.Sprint("k", outrun-1)} {
				f.mustHave(key, ReadOptions{Mode: Linearizable})
			}
			c.sameState(three...)
			f.put("after")
			c.closeAll()
		}
	})
}

// The second of two installs finds a log that was wiped by the first, and explained by it.
func TestANodeThatCrashesInTwoInstallsGoesOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, cutEarly)
		defer c.closeAll()
		f := c.follower()
		f.crash()
		leader := c.leader(f.name)
		for i, point := range []string{"raftnode/installed", "raftnode/marked"} {
			last := leader.node.Status().LastIndex
			for k := range outrun {
				leader.put(fmt.Sprint("k", i, "-", k))
			}
			c.eventually("the leader has cut its log", func() bool { return leader.node.Status().FirstIndex > last+40 })
			reached := make(chan *vfs.MemFS, 1)
			if err := failpoint.Hook(point, func() error {
				select {
				case reached <- f.fs.CrashClone(vfs.CrashCloneCfg{}):
				default:
				}
				return errPower
			}); err != nil {
				t.Fatal(err)
			}
			f.start(3, three...)
			disk := <-reached
			f.crash()
			failpoint.Clear(point)
			f.fs = disk
		}
		f.start(3, three...)
		c.ready(f.name)
		c.sameState(three...)
	})
}

var errPower = errors.New("the power is gone")

// A restored data directory whose making crashes is never started from: the node is
// refused, and the restore makes it when it is run again.
func TestADataDirectoryWhoseMakingCrashesIsMadeAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, point := range []string{"raftnode/founding", "raftnode/found"} {
			c := newCluster(t, nil)
			old := c.host("n1")
			old.start(1)
			c.ready(old.name)
			old.put("kept")
			c.eventually("the cluster has its id", func() bool { return !old.node.fsm.Meta().ClusterID.IsZero() })
			old.close()
			h := c.host("n2")
			var left *vfs.MemFS
			if err := failpoint.Hook(point, func() error {
				left = h.fs.CrashClone(vfs.CrashCloneCfg{})
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			h.found(old)
			failpoint.Clear(point)
			h.fs = left
			wantKind(t, h.tryStart(1), fault.Conflict)
			h.found(old)
			h.fs = h.fs.CrashClone(vfs.CrashCloneCfg{})
			h.start(1)
			c.ready(h.name)
			h.mustHave("kept", ReadOptions{Mode: Linearizable})
			c.closeAll()
		}
	})
}

// crashesOf returns the disks that a crash of h leaves at each step of do, with and without the data
// that was not synced.
func crashesOf(h *host, do func()) (disks []*vfs.MemFS) {
	for _, point := range []string{"raftnode/founding", "raftnode/moving", "raftnode/found"} {
		defer failpoint.Clear(point)
		if err := failpoint.Hook(point, func() error {
			disks = append(disks, h.fs.CrashClone(vfs.CrashCloneCfg{}), h.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))}))
			return nil
		}); err != nil {
			h.cluster.t.Fatal(err)
		}
	}
	do()
	return disks
}

// isMarked reports whether the directory has the mark of a restore, and then checks that no release
// starts on it. Earlier releases reject a node.json with a field that they do not know.
func (h *host) isMarked(t *testing.T) bool {
	t.Helper()
	var fields map[string]json.RawMessage
	if _ = readJSON(h.fs, "data/node.json", &fields); fields["unfinished_restore"] == nil {
		return false
	}
	wantKind(t, h.tryStart(1), fault.Conflict)
	return true
}

func TestARestoreOverAWaitingNodeSurvivesACrashAtEveryStep(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		old, h := c.host("n1"), c.host("n2")
		h.start(0)
		h.close()
		old.start(1)
		c.ready(old.name)
		old.put("kept")
		old.close()
		for i, disk := range crashesOf(h, func() { h.found(old) }) {
			if h.fs = disk; !h.isMarked(t) && i >= 2 { // the first step writes the mark
				t.Fatalf("crash %d left no mark", i)
			}
			h.found(old)
			h.start(1)
			c.ready(h.name)
			h.mustHave("kept", ReadOptions{Mode: Linearizable})
			h.close()
		}
	})
}

func TestMovingTheDataOfANodeSurvivesACrashAtEveryStep(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready(h.name)
		h.put("kept")
		h.close()
		intact := h.fs
		undo := func() {
			if err := UndoInterrupted(h.offlineConfig()); err != nil {
				t.Fatal(err)
			}
		}
		moveAside := func() {
			if aside, err := MoveAside(h.offlineConfig()); aside != "data/previous.1" || err != nil {
				t.Fatalf("MoveAside = %q, %v", aside, err)
			}
		}
		recoverNode := func() {
			undo()
			if err := h.fs.RemoveAll("recovered"); err != nil {
				t.Fatal(err)
			}
			if _, done := h.forceNewCluster(t); done.PutAside != "data/previous.1" || done.Timeline.Number != 2 {
				t.Fatalf("the recovery ran twice: %+v", done)
			}
		}
		for _, command := range []func(){moveAside, recoverNode} {
			h.fs = intact.CrashClone(vfs.CrashCloneCfg{})
			disks := crashesOf(h, command)
			h.fs = disks[len(disks)-1].CrashClone(vfs.CrashCloneCfg{})
			for _, disk := range slices.Concat(disks, crashesOf(h, undo)) {
				if h.fs = disk.CrashClone(vfs.CrashCloneCfg{}); h.isMarked(t) {
					wantKind(t, CanFound(h.offlineConfig()), fault.Conflict)
					undo()
				}
				h.start(1)
				c.ready(h.name)
				h.mustHave("kept", ReadOptions{Mode: Linearizable})
				h.close()
				h.fs = disk
				command()
			}
		}
	})
}

// found restores the state of a stopped host and makes it the data directory of h.
func (h *host) found(from *host) {
	t := h.cluster.t
	t.Helper()
	m, err := fsm.Open("data/fsm", fsm.Options{FS: from.fs})
	if err != nil {
		t.Fatal(err)
	}
	view, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	state, err := recovery.StateOf(view)
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	if _, err := fsm.SnapshotOf(view).WriteTo(&stream); err != nil {
		t.Fatal(err)
	}
	if view.Close(); m.Close() != nil {
		t.Fatal("the machine does not close")
	}
	disk, fs := NewDisk(), h.fs
	if err := fs.RemoveAll("recovered"); err != nil {
		t.Fatal(err)
	}
	done, err := recovery.Restore(t.Context(), recovery.Copy{State: state, Stream: &stream, FS: fs},
		recovery.Target{Dir: "recovered", Configuration: SoleVoter(h.name, disk)}, record.LogTimeAt(time.Now()))
	if err != nil {
		t.Fatal(err)
	}
	_, err = Found(h.offlineConfig(), Founding{State: done.Dir, Node: h.name, Disk: disk})
	if err != nil {
		t.Fatal(err)
	}
}
