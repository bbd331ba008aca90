package raftnode

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// cutEarly makes every node cut its log soon and keep almost nothing of it.
func cutEarly(c *Config) { c.SnapshotEntries, c.TrailingLogs = 20, 2 }

// outrun is how many entries a follower must miss to need a snapshot then: those of one
// request may be waiting for it.
const outrun = 2 * maxAppendEntries

func TestNodeThatWasAwayComesBackBySnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, cutEarly)
		defer c.closeAll()
		f := c.follower()
		f.crash()
		leader := c.leader(f.name)
		for i := range outrun {
			leader.put(fmt.Sprint("k", i))
		}
		c.eventually("the leader has cut its log", func() bool { return leader.node.Status().FirstIndex > 40 })
		f.start(3, three...)
		c.ready(f.name)
		f.mustHave("k0", ReadOptions{Mode: Linearizable})
		f.mustHave(fmt.Sprint("k", outrun-1), ReadOptions{Mode: Linearizable})
		c.sameState(three...)
		if applied, rose := f.node.AppliedSwitches(); applied < 2 || applied != f.node.Switches() || len(rose) == 0 {
			t.Errorf("after the install, %d of %d switches are applied, with %d signals", applied, f.node.Switches(), len(rose))
		}
		f.put("after")
		// What was installed survives a crash, and explains the log to the next start.
		f.crash()
		f.start(3, three...)
		c.ready(f.name)
		f.mustHave("after", ReadOptions{Mode: Linearizable})
		c.sameState(three...)
	})
}

// Refused, the leader would go back through its whole log and send the snapshot again.
func TestFirstEntriesBehindASnapshotMayComeTwice(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, cutEarly)
		defer c.closeAll()
		f := c.follower()
		f.crash()
		leader := c.leader(f.name)
		for i := range outrun {
			leader.put(fmt.Sprint("k", i))
		}
		c.eventually("the leader has cut its log", func() bool { return leader.node.Status().FirstIndex > 40 })
		f.start(3, three...)
		c.ready(f.name)
		leader = c.leader()
		leader.put("after")
		last := f.node.snaps.installed.Load()
		if last == nil {
			t.Fatal("no snapshot was installed")
		}
		in, from, to := leader.node.instance.Load(), leader.node.ident.serverID(), raft.ServerID(f.node.ident.serverID())
		var answer raft.AppendEntriesResponse
		if err := in.transport.AppendEntries(to, raft.ServerAddress(to), &raft.AppendEntriesRequest{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from), Addr: []byte(from),
			Term: in.raft.CurrentTerm(), PrevLogEntry: last.Index, PrevLogTerm: last.Term,
		}, &answer); err != nil || !answer.Success {
			t.Errorf("what follows the snapshot at %d, once more: %+v, %v", last.Index, answer, err)
		}
	})
}

// Raft asks a follower that it could not reach again after pauses of up to ten seconds.
// One that is back must not wait for the end of such a pause.
func TestNodeThatWasAwayLongServesAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		for _, away := range []time.Duration{10 * time.Second, 5 * time.Minute} {
			f := c.follower()
			f.crash()
			time.Sleep(away)
			c.leader(f.name).put(fmt.Sprint("after ", away))
			f.start(3, three...)
			back := time.Now()
			f.mustHave(fmt.Sprint("after ", away), ReadOptions{Mode: Linearizable})
			if took := time.Since(back); took > time.Second {
				t.Errorf("away for %v, the node serves %v after its start", away, took)
			}
		}
	})
}

// closing is a snapshot that tells when it is let go.
type closing struct {
	io.Reader
	closed atomic.Bool
}

func (c *closing) Close() error { c.closed.Store(true); return nil }

// Raft opens a snapshot again after each failure, which reads the whole state.
func TestSnapshotForANodeThatIsAwayFailsOnceTheNodeIsBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		f := c.follower()
		id := raft.ServerID(f.node.ident.serverID())
		f.crash()
		in := c.leader(f.name).node.instance.Load()
		snapshot, failed := &closing{Reader: strings.NewReader("state")}, make(chan error, 1)
		go func() {
			failed <- in.transport.InstallSnapshot(id, raft.ServerAddress(id), &raft.InstallSnapshotRequest{
				ProtocolVersion: raft.ProtocolVersionMax, Term: in.raft.CurrentTerm(), Size: 5,
			}, new(raft.InstallSnapshotResponse), snapshot)
		}()
		time.Sleep(time.Minute)
		if len(failed) > 0 || !snapshot.closed.Load() {
			t.Errorf("while the node is away: failed %d times, the state was let go: %v", len(failed), snapshot.closed.Load())
		}
		f.start(3, three...)
		if err := <-failed; err == nil {
			t.Error("a snapshot that nobody took is a success")
		}
	})
}

// A node that is restarted often applies little in each of its lives.
func TestLogIsCutOverManyRestarts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, func(c *Config) { c.SnapshotEntries, c.TrailingLogs = 50, 2 })
		defer c.closeAll()
		h := c.host("n1")
		for life := range 6 {
			h.start(1)
			c.ready("n1")
			for i := range 10 {
				h.put(fmt.Sprint("k", life, "-", i))
			}
			time.Sleep(3 * compactInterval)
			if s := h.node.Status(); s.FirstIndex > 1 {
				if life == 0 {
					t.Fatal("one life is enough: the test shows nothing")
				}
				return
			}
			h.close()
		}
		t.Error("the log was never cut")
	})
}

// proposal is an encoded command without a producer.
func proposal(t *testing.T, key string) []byte {
	t.Helper()
	data, err := fsm.EncodeProposal(&fsm.Proposal{Actor: alice, Command: register(key)})
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// A follower whose log goes on past a snapshot with entries of an old term gets
// that snapshot for ever from the raft library alone (its issue 697).
func TestDivergentTailIsHealedAtInstall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, cutEarly)
		defer c.closeAll()
		old := c.leader()
		old.put("before")
		old.sever()
		// The old leader appends entries that no majority has: more of them than
		// its batcher would, so that there is room for a snapshot among them.
		common := old.node.raft().LastIndex()
		for i := range 30 {
			data, err := fsm.AppendEnvelope(old.node.leaderEpoch().stamp(), [][]byte{proposal(t, fmt.Sprint("lost", i))})
			if err != nil {
				t.Fatal(err)
			}
			old.node.raft().Apply(data, time.Second)
		}
		tail := common + 30
		c.eventually("the tail is stored", func() bool { return old.node.raft().LastIndex() == tail })
		newer := c.leader(old.name)
		for i := 0; newer.node.raft().LastIndex() < tail-10; i++ {
			newer.put(fmt.Sprint("kept", i))
		}
		// A request with the first entries of the other history waits for the old leader.
		// That of the next one will say only where its log ends.
		former := newer
		if err := former.node.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		newer = c.leader(old.name, former.name)
		if err := newer.node.snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if s := newer.node.Status(); s.FirstIndex <= common+1 || s.LastIndex >= tail {
			t.Fatalf("the log of the new leader is %d to %d, that of the old one differs from %d to %d", s.FirstIndex, s.LastIndex, common+1, tail)
		}
		time.Sleep(2 * redial) // until the former leader sends no more
		old.heal()
		c.eventually("the old leader follows", func() bool {
			return old.node.Meta().Index >= newer.node.Meta().Index
		})
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := old.node.Ready(ctx); err != nil {
			t.Fatal(err)
		}
		old.put("after")
		c.sameState(three...)
		if got := testutil.ToFloat64(old.node.metrics.restarts); got != 1 {
			t.Errorf("raft was restarted %v times, want once", got)
		}
		if ok, err := old.has("lost29", ReadOptions{Mode: Linearizable}); ok || err != nil {
			t.Errorf("an entry that never committed is there: %v, %v", ok, err)
		}
	})
}

func TestStateAheadOfItsLogIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.put("a")
		h.close()
		if err := h.fs.RemoveAll("data/log"); err != nil {
			t.Fatal(err)
		}
		err := h.tryStart(1)
		wantKind(t, err, fault.Integrity)
		t.Log(err)
	})
}

func TestLogWithoutItsStateIsRefusedWhenItWasCut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, cutEarly)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		for i := range outrun {
			h.put(fmt.Sprint(i))
		}
		c.eventually("the log is cut", func() bool { return h.node.Status().FirstIndex > 1 })
		h.close()
		if err := h.fs.RemoveAll("data/fsm"); err != nil {
			t.Fatal(err)
		}
		wantKind(t, h.tryStart(1), fault.Integrity)
	})
}

func TestLostStateIsRebuiltFromAWholeLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.put("a")
		h.close()
		if err := h.fs.RemoveAll("data/fsm"); err != nil {
			t.Fatal(err)
		}
		h.start(1)
		c.ready("n1")
		h.mustHave("a", ReadOptions{Mode: Linearizable})
	})
}

func TestDataOfAnotherNodeOrClusterIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.close()
		other := c.host("n2")
		other.fs = h.fs
		wantKind(t, other.tryStart(1), fault.Conflict)
		cfg := h.config(1)
		cfg.Cluster = "elsewhere"
		_, err := Start(t.Context(), cfg)
		wantKind(t, err, fault.Conflict)
		_ = cfg.Listener.Close()
	})
}

func TestDirectoryInUseIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		cfg := c.host("elsewhere").config(1)
		cfg.Node, cfg.FS = "n1", h.fs
		_, err := Start(t.Context(), cfg)
		wantKind(t, err, fault.Conflict)
		_ = cfg.Listener.Close()
	})
}
