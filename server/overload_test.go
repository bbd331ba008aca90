package server_test

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// inSmallWorlds runs test on a node with four request slots and no reserve, with several endpoints and upstreams.
func inSmallWorlds(t *testing.T, name string, p plan, test func(*world, *client)) {
	p.requests, p.upstreams, p.sessionMode = 4, 1, "per_principal"
	for i := range 4 {
		if testing.Short() && i == 2 {
			return
		}
		p.wire, p.modernServer, p.combined = []string{"http", "tcp"}[i%2], i%3 != 0, i%2 == 0
		t.Run(name, func(t *testing.T) {
			t.Logf("%+v", p)
			w := newWorld(t, p)
			test(w, w.connect("ann", 1))
			w.expectIdle()
		})
	}
}

func TestControlMessagesPassAtAFullNode(t *testing.T) {
	inBubble(t, func() {
		for _, transport := range []string{"http", "ws"} {
			inSmallWorlds(t, "legacy", plan{transport: transport}, testLegacyControl)
			inSmallWorlds(t, "modern", plan{transport: transport, modernClient: true}, testModernControl)
		}
	})
}

func (w *world) wantHung(want int64, when string) {
	w.t.Helper()
	time.Sleep(time.Second)
	w.expect(w.hung.Load() == want, "%d calls run upstream %s, want %d", w.hung.Load(), when, want)
}

func testLegacyControl(w *world, ann *client) {
	asking := ann.start(job{Ask: true})
	w.connect("bob", 1).fill()
	running := ann.fill()
	ann.reply()
	asking.want("finished")

	ann.fill()
	w.wantHung(4, "at the limit")
	running[0].cancel()
	w.wantHung(3, "after a cancellation")

	if ann.fill(); ann.session != "" {
		ann.roundTrip(new(call), http.MethodDelete, nil, "")
		w.wantHung(2, "after the end of a session")
	}
}

func testModernControl(w *world, ann *client) {
	form := ann.start(job{Ask: true}).wait()
	w.connect("bob", 1).fill()
	running := ann.fill()
	state := form.Result.RequestState
	runs := w.runs.Load()
	for _, forged := range []string{"", "state", state[:len(state)-8]} {
		ann.retry(job{Ask: true}, form, forged).want(`"error"`)
		w.expect(w.runs.Load() == runs, "a retry with the state %q has run", forged)
	}
	ann.retry(job{Ask: true}, form, state).want("finished")
	running[0].cancel()
	w.wantHung(3, "after a cancellation")
}

// abandon disconnects k after its response has become a stream, and the node watches its connection.
func abandon(k *call) *call {
	time.Sleep(500 * time.Millisecond)
	k.abort()
	synctest.Wait()
	return k
}

func TestOnlyAbandonedCallsAreReclaimed(t *testing.T) {
	inBubble(t, func() {
		p := plan{transport: "http", forwarded: true}
		inSmallWorlds(t, "abandoned", p, testReclaiming)
		for name, start := range map[string]func(*client) *call{
			"resumed": func(c *client) *call { return abandon(hang(c)).resume() },
			"resumed at another node": func(c *client) *call {
				k := abandon(hang(c))
				c.node = "n1"
				defer func() { c.node = "n2" }()
				return k.resume()
			},
			"once": func(c *client) *call {
				c.addGuardrail(record.Guardrail{When: "args.job.Size == 1", Action: record.ActionOnce})
				return abandon(c.start(job{Hang: true, Size: 1}))
			},
			"approved": func(c *client) *call {
				c.addGuardrail(record.Guardrail{When: "args.job.Size == 1", Action: record.ActionApprove, By: record.BySelf})
				k := c.start(job{Hang: true, Size: 1})
				c.reply()
				return abandon(k)
			},
		} {
			inSmallWorlds(t, name, p, func(w *world, ann *client) {
				k := start(ann)
				w.wantHung(1, "at first")
				time.Sleep(20 * time.Second) // exceeds the lease of a reader
				w.expect(len(ann.fill()) == 1, "the call has lost its slot")
				w.release()
				time.Sleep(time.Second)
				if k.pending() {
					k.resume()
				}
				k.want("finished")
			})
		}
	})
}

func TestATaskAtAnUpstreamIsNotReclaimed(t *testing.T) {
	inBubble(t, func() {
		t.Run("modern server", func(t *testing.T) {
			w := newWorld(t, plan{requests: 4, upstreams: 1, transport: "http", wire: "http", modernServer: true})
			ann := w.connect("ann", 1)
			abandon(ann.start(job{Task: true}))
			w.expect(len(ann.fill()) == 1, "the task has lost its slot")
		})
	})
}

func TestALoneSlowReaderLosesNoResultOfAProcess(t *testing.T) {
	inBubble(t, func() {
		for _, forwarded := range []bool{false, true} {
			t.Run(fmt.Sprint("forwarded=", forwarded), func(t *testing.T) {
				w := newWorld(t, plan{upstreams: 1, transport: "http", wire: "stdio", forwarded: forwarded})
				ann := w.connect("ann", 1)
				ann.stalled.Store(true)
				var calls []*call
				for range 20 { // more than fit in the memory for large results
					calls = append(calls, ann.start(job{Hang: true, Size: 4 * mib}))
				}
				w.release()
				time.Sleep(8 * time.Second)
				ann.stalled.Store(false)
				for _, k := range calls {
					k.want("finished")
				}
			})
		}
	})
}

func testReclaiming(w *world, ann *client) {
	bob, carol := w.connect("bob", 1), w.connect("carol", 1)
	oldest, newer := abandon(hang(ann)), abandon(hang(ann))
	hang(bob)
	time.Sleep(20 * time.Second)
	succeed(carol)
	w.wantHung(3, "below the limit")

	hang(bob)
	succeed(carol)
	w.wantHung(3, "after a call was reclaimed")
	oldest.resume().want("outcome_unknown")
	w.release()
	newer.resume().want("finished")
	time.Sleep(20 * time.Second)
	w.expect(w.runs.Load() == 6, "6 calls ran %d times", w.runs.Load())
}

func TestAFullPoolStopsOnlyTheProcessOfAnAbsentUser(t *testing.T) {
	inBubble(t, func() {
		for _, forwarded := range []bool{false, true} {
			t.Run(fmt.Sprint("forwarded=", forwarded), func(t *testing.T) {
				w := newWorld(t, plan{upstreams: 1, transport: "http", wire: "stdio", combined: true, forwarded: forwarded, sessionMode: "per_principal", poolSize: 2})
				ann, bob := w.connect("ann", 1), w.connect("bob", 1)
				ann.start(job{}).want("finished")
				bob.start(job{}).want("finished")
				eve := w.connect("eve", 1)
				eve.start(job{}).want("processes of its pool are in use")
				bob.close()
				time.Sleep(time.Second)
				eve.start(job{}).want("finished")
				w.connect("joe", 1).start(job{}).want("processes of its pool are in use")
				ann.start(job{}).want("finished")
			})
		}
	})
}

func TestAFullPoolStopsNoProcessWhileANodeMayHaveItsSession(t *testing.T) {
	inBubble(t, func() {
		t.Run("isolated", func(t *testing.T) {
			w := newWorld(t, plan{upstreams: 1, transport: "http", wire: "stdio", combined: true, sessionMode: "per_principal", poolSize: 2, root: seal.NewRing(must(seal.NewKey()))})
			ann, bob := w.connect("ann", 1), w.connect("bob", 1)
			ann.start(job{}).want("finished")
			bob.start(job{}).want("finished")
			bob.close()
			eve, n2 := w.connect("eve", 1), w.startNode("n2", w.root)
			time.Sleep(10 * time.Second)
			w.cluster.Change(func() { n2.Isolated = true })
			eve.start(job{}).want("processes of its pool are in use")
			w.cluster.Change(func() { n2.Isolated = false })
			eve.start(job{}).want("finished")
		})
	})
}
