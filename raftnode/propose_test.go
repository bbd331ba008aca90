package raftnode

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// Creating an entry twice is a conflict, so an accepted creation that was applied
// a second time would show as a rejection, and a lost one as a missing entry.
func TestCommandsApplyExactlyOnceWhileLeadersFail(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		f := c.follower()
		for i, a := range three {
			for _, b := range three[i+1:] {
				c.net.SetLatency(a, b, 3*time.Millisecond)
			}
		}
		var mu sync.Mutex
		var acked, unknown []string
		at := make(map[uint64]uint64) // by revision: the index that was answered
		replayed := 0
		var wg sync.WaitGroup
		stop := make(chan struct{})
		for w := range 8 {
			wg.Go(func() {
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					key := fmt.Sprintf("w%d-%d", w, i)
					r, err := f.tryPut(key, 20*time.Second)
					mu.Lock()
					switch {
					case err == nil:
						acked = append(acked, key)
						at[r.Outcome.Revision] = r.Index
						if r.Outcome.Replayed {
							replayed++
						}
					case r.Outcome.Kind != 0:
						t.Errorf("%s: %v", key, err)
					case fault.Of(err) == fault.OutcomeUnknown:
						unknown = append(unknown, key)
					}
					mu.Unlock()
					time.Sleep(10 * time.Millisecond)
				}
			})
		}
		// Answers are lost: the leader has appended what it was sent.
		lost := func() bool {
			mu.Lock()
			defer mu.Unlock()
			return replayed > 0
		}
		for round := 0; round < 30 || !lost() && round < 1000; round++ {
			time.Sleep(37 * time.Millisecond)
			if leader := c.leader(); leader != f {
				c.net.Cut(f.name, leader.name, memnet.Reset)
				time.Sleep(20 * time.Millisecond)
				c.net.Heal(f.name, leader.name)
			}
		}
		// Leaders are lost, with what they had not replicated.
		for range 4 {
			time.Sleep(700 * time.Millisecond)
			leader := c.leader()
			if leader == f {
				_ = f.node.TransferLeadership(t.Context(), "")
				continue
			}
			leader.cut()
			time.Sleep(1500 * time.Millisecond)
			leader.heal()
		}
		close(stop)
		wg.Wait()
		if len(acked) < 100 {
			t.Errorf("only %d commands were acknowledged", len(acked))
		}
		if replayed == 0 {
			t.Error("no answer was lost: the test shows nothing")
		}
		var last uint64
		for _, revision := range slices.Sorted(maps.Keys(at)) {
			if at[revision] < last {
				t.Errorf("revision %d is said to be of entry %d, an earlier one of entry %d", revision, at[revision], last)
			}
			last = at[revision]
		}
		t.Logf("%d acknowledged, %d of them answered from the window, %d unknown", len(acked), replayed, len(unknown))
		c.ready(three...)
		c.sameState(three...)
		view, _, err := f.node.Read(t.Context(), ReadOptions{Mode: Linearizable})
		if err != nil {
			t.Fatal(err)
		}
		defer view.Close()
		for _, key := range acked {
			if _, err := view.WhereIs(0, record.TypeTool, key); err != nil {
				t.Errorf("acknowledged and lost: %v", err)
			}
		}
	})
}

func TestProposalWithoutAQuorumIsNeverASuccess(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		f := c.follower()
		f.cut()
		time.Sleep(2 * time.Second) // the leader is forgotten
		_, err := f.tryPut("a", time.Second)
		wantKind(t, err, fault.NoLeader)
		f.heal()
		c.ready(f.name)
		if ok, err := f.has("a", ReadOptions{Mode: Linearizable}); ok || err != nil {
			t.Errorf("a command that nothing became of is there: %v, %v", ok, err)
		}
	})
}

func TestInvalidCommandIsRefusedBeforeItIsAppended(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		f := c.follower()
		last := c.leader().node.raft().LastIndex()
		_, err := f.node.Propose(t.Context(), Request{Actor: alice, Command: &fsm.RegisterEntry{Entry: record.Entry{Type: 99}}})
		wantKind(t, err, fault.Invalid)
		// Nor when another node forwards it.
		_, err = c.leader().node.Call(t.Context(), f.name, peerop.Forward, []byte{0xff})
		wantKind(t, err, fault.Invalid)
		a, err := opForward.Call(t.Context(), f.node.port, c.leader().name, forwardRequest{Proposals: [][]byte{{0xff}}})
		if err != nil || len(a.Answers) != 1 || a.Answers[0].Kind != fault.Invalid {
			t.Errorf("a forwarded command that does not decode: %+v, %v", a, err)
		}
		if got := c.leader().node.raft().LastIndex(); got != last {
			t.Errorf("the log grew from %d to %d", last, got)
		}
	})
}

func TestFollowerDoesNotForwardForAnother(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		leader, f := c.leader(), c.follower()
		_, err := opForward.Call(t.Context(), leader.node.port, f.name, forwardRequest{Proposals: [][]byte{proposal(t, "a")}})
		wantKind(t, err, fault.NoLeader)
	})
}

// It cannot be dropped by mistake, and still says where it is in the log.
func TestRejectionIsAnErrorWithItsReceipt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		f := c.follower()
		first := f.put("a")
		r, err := f.tryPut("a", time.Second)
		wantKind(t, err, fault.Conflict)
		if r.Index <= first.Index || r.Outcome.Revision != first.Outcome.Revision || r.Timeline != first.Timeline {
			t.Errorf("a second registration = %+v, after %+v", r, first)
		}
	})
}

func TestProducerWaitsWhenItsWindowIsFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newProducer()
		id, _ := p.current()
		p.opened(id)
		first, err := p.begin(t.Context(), flow{actor: alice})
		if err != nil {
			t.Fatal(err)
		}
		for range fsm.MaxUnacknowledged - 1 {
			k, err := p.begin(t.Context(), flow{actor: alice})
			if err != nil {
				t.Fatal(err)
			}
			p.end(k)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if k, err := p.begin(ctx, flow{actor: alice}); err == nil {
			t.Fatalf("sequence %d was given out %d above the floor %d", k.sequence, k.sequence-k.acked, k.acked)
		}
		p.end(first)
		k, err := p.begin(t.Context(), flow{actor: alice})
		if err != nil || k.acked != fsm.MaxUnacknowledged {
			t.Errorf("after the oldest was answered: %+v, %v; want everything acknowledged", k, err)
		}
	})
}

// One caller that keeps the window full delays itself: who comes last has the next turn.
func TestPrincipalsTakeTurnsAtAFullWindow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newProducer()
		id, _ := p.current()
		p.opened(id)
		given := make([]ticket, fsm.MaxUnacknowledged)
		for i := range given {
			given[i], _ = p.begin(t.Context(), flow{actor: alice})
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		order := make(chan string, MaxQueued)
		wait := func(actor record.Principal) {
			go func() {
				if _, err := p.begin(ctx, flow{actor: actor}); err == nil {
					order <- actor.Subject
				}
			}()
			synctest.Wait()
		}
		for range 10 {
			wait(alice)
		}
		wait(record.Principal{Issuer: "test", Subject: "bob"})
		for _, k := range given[:2] {
			p.end(k)
			synctest.Wait()
		}
		if first, second := <-order, <-order; first != "alice" || second != "bob" {
			t.Errorf("the turns were of %s and %s", first, second)
		}
		for range MaxQueued - 9 {
			go func() { _, _ = p.begin(ctx, flow{actor: alice}) }()
		}
		synctest.Wait()
		_, err := p.begin(ctx, flow{actor: alice})
		wantKind(t, err, fault.Overloaded)
		p.replace(id) // everybody begins anew
		next, _ := p.current()
		p.opened(next)
		synctest.Wait()
		if p.last != fsm.MaxUnacknowledged {
			t.Errorf("%d have a place at the next producer", p.last)
		}
	})
}

func TestWaitsWakeInOrderOfIndex(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var w indexWaiters
		done := make(chan uint64, 10)
		for i := uint64(1); i <= 5; i++ {
			go func() {
				if w.wait(t.Context(), i) == nil {
					done <- i
				}
			}()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := w.wait(ctx, 3); !isContext(err) {
			t.Errorf("a wait for what is not applied ended with %v", err)
		}
		w.advance(3)
		time.Sleep(time.Second)
		if len(done) != 3 {
			t.Errorf("%d waits ended at index 3, want 3", len(done))
		}
		w.close(errTest)
		if err := w.wait(t.Context(), 3); err != nil {
			t.Errorf("what is applied stays applied: %v", err)
		}
		if err := w.wait(t.Context(), 9); err != errTest {
			t.Errorf("a wait after the end: %v", err)
		}
	})
}

func TestCommandsAreRefusedWhileTheStateDoesNotFollowTheLog(t *testing.T) {
	for _, k := range []struct {
		what            string
		commit, applied uint64
		stalled         bool
		refused         bool
	}{
		{"equal", 1000, 1000, false, false},
		{"ahead: raft's commit index is told later", 1000, 1001, false, false},
		{"at the limit", 1000 + maxApplyLag, 1000, false, false},
		{"above the limit", 1001 + maxApplyLag, 1000, false, true},
		{"a stall", 1000, 1000, true, true},
	} {
		err := errApplyBehind(k.commit, k.applied, k.stalled)
		if refused := fault.Of(err) == fault.Overloaded; refused != k.refused || refused && fault.As(err).RetryAfter == 0 {
			t.Errorf("%s: %v", k.what, err)
		}
	}
}

func TestStallOfTheStateIsRefusedBeforeAnythingIsAppended(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.put("a")
		before := h.node.raft().LastIndex()
		h.node.stalled.Store(true) // as the stalls of Pebble are seen, every freshInterval
		_, err := h.tryPut("b", time.Millisecond)
		wantKind(t, err, fault.Overloaded)
		if after := h.node.raft().LastIndex(); after != before {
			t.Errorf("the log went from %d to %d", before, after)
		}
		c.eventually("the end of the stall is seen", func() bool { return !h.node.stalled.Load() })
		h.put("b")
	})
}

func TestWritesPassAFullWindowAndQueue(t *testing.T) {
	for name, r := range map[string]Request{
		"another principal":      {Actor: principal("admin"), Command: register("new")},
		"the principal's delete": {Actor: alice, Command: &fsm.UnregisterEntry{Type: record.TypeTool, Key: "old"}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := form(t, nil).follower()
				defer h.cluster.closeAll()
				h.put("old")
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				first, _ := h.node.producer.begin(ctx, flow{actor: alice})
				for range fsm.MaxUnacknowledged - 1 {
					_, _ = h.node.producer.begin(ctx, flow{actor: alice})
				}
				flood, result := make(chan error, MaxQueued), make(chan error, 1)
				propose := func(r Request, result chan<- error) {
					_, err := h.node.Propose(ctx, r)
					result <- err
				}
				for range MaxQueued {
					go propose(Request{Actor: alice, Command: register("flood")}, flood)
				}
				synctest.Wait()
				go propose(r, result)
				synctest.Wait()
				h.node.producer.end(first) // two sequence numbers are enough
				first.sequence++
				h.node.producer.end(first)
				if err := <-result; err != nil {
					t.Fatal(err)
				}
				wantKind(t, <-flood, fault.Overloaded)
			})
		})
	}
}
