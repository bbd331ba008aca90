package upstream_test

import (
	"net/http"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// approved returns a caller whose call has an approval.
func approved(session string) upstream.Caller {
	c := plainUser(session)
	c.AtMostOnce = true
	return c
}

func (b *fixture) deliver(c upstream.Caller, method string) (receipt.Receipt, error) {
	_, r, err := b.ups.Deliver(b.Context(), "up", c, mcp.Request("1", method, []byte(`{"name":"t"}`)), nil)
	return r, err
}

func withTokens(c *upstream.TestConfig) { c.Credentials = new(endlessTokens) }

func TestNoStatusOfAToolCausesAResend(t *testing.T) {
	for _, status := range []int{307, 308, 400, 401, 403, 404, 405, 410, 429, 502, 503} {
		for _, f := range []*fake{legacy(), modern()} {
			f.script("tools/call", rejectWith(status, "no", "Location", "/other", "WWW-Authenticate", "Bearer"))
			inBubble(t, f, func(b *fixture) {
				b.change(func(u *record.Upstream) { u.Credential = "c" })
				for i, c := range []upstream.Caller{plainUser("a"), approved("a")} {
					if r, err := b.deliver(c, mcp.ToolsCall); err == nil || !r.MayHaveRun() || r.Instance.IsZero() {
						b.Errorf("HTTP %d: got %+v, %v", status, r, err)
					}
					b.wantSeen("tools/call", i+1)
				}
			}, withTokens)
		}
	}
}

func TestApprovedCallIsWrittenOnceAfterARepair(t *testing.T) {
	rejectUnless := func(accepted func(*http.Request) bool, reject func(*fakeRequest)) func(*fake) {
		return func(f *fake) {
			f.scriptWithProbes(func(h *fakeRequest) {
				if accepted(h.in) {
					h.behave()
				} else {
					reject(h)
				}
			})
		}
	}
	for name, change := range map[string]func(*fake){
		"lost session": func(f *fake) {
			f.script("ping", func(h *fakeRequest) { h.result(`{}`) })
			f.forget()
		},
		"expired token": rejectUnless(func(r *http.Request) bool { return r.Header.Get("Authorization") != "Bearer token-0" }, rejectWith(401, "")),
		"redirect":      rejectUnless(func(r *http.Request) bool { return r.URL.Path == "/mcp/" }, rejectWith(307, "", "Location", "/mcp/")),
	} {
		t.Run(name, func(t *testing.T) {
			for writes, c := range map[int]upstream.Caller{1: approved("a"), 2: plainUser("a")} {
				inBubble(t, legacy(), func(b *fixture) {
					b.change(func(u *record.Upstream) { u.Credential = "c" })
					b.ok(c, nil)
					change(b.fake)
					b.ok(c, nil)
					b.wantSeen("tools/call", 1+writes)
				}, withTokens)
			}
		})
	}
}

func TestApprovedCallIsNotResentOnAnyEvidence(t *testing.T) {
	f := legacy()
	f.script("tools/call", func(h *fakeRequest) {
		f.forget()
		h.behave()
	})
	inBubble(t, f, func(b *fixture) {
		r, err := b.deliver(approved("a"), mcp.ToolsCall)
		if b.wantFault(err, fault.OutcomeUnknown); !r.MayHaveRun() {
			b.Errorf("got %+v", r)
		}
		b.wantSeen("tools/call", 1)
	})
}

func TestChallengeCountsOnlyIfTheServerChecksNoOtherRequest(t *testing.T) {
	challenge := func(token string) func(*fakeRequest) {
		return func(h *fakeRequest) {
			if h.in.Header.Get("Authorization") == "Bearer "+token {
				rejectWith(401, "", "WWW-Authenticate", `Bearer error="invalid_token"`)(h)
			} else {
				h.behave()
			}
		}
	}
	for writes, list := range map[int]func(*fakeRequest){1: challenge("invalid"), 2: nil} {
		f := legacy()
		f.script("tools/call", challenge("token-0"))
		f.script("tools/list", list)
		inBubble(t, f, func(b *fixture) {
			b.change(func(u *record.Upstream) { u.Credential = "c" })
			_, _ = b.call(plainUser("a"), nil)
			b.wantSeen("tools/call", writes)
			b.ok(plainUser("a"), nil)
		}, withTokens)
	}
}

func TestTaskStaysInItsSession(t *testing.T) {
	first := legacy()
	twoURLs(t, first, func(b *fixture, other *fake, _ func()) {
		c := plainUser("a")
		began, _ := b.deliver(c, mcp.ToolsCall)
		c.Instance = &began.Instance
		b.change(func(u *record.Upstream) { u.URL, u.FallbackURLs = u.FallbackURLs[0], []string{u.URL} })
		if r, err := b.deliver(c, mcp.TasksGet); err != nil || r != began {
			b.Errorf("the poll has the receipt %+v, want %+v: %v", r, began, err)
		}
		first.forget()
		_, err := b.deliver(c, mcp.TasksGet)
		b.wantFault(err, fault.Conflict, "its session has ended")
		b.change(func(u *record.Upstream) { u.FallbackURLs = nil })
		_, err = b.deliver(c, mcp.TasksGet)
		b.wantFault(err, fault.Conflict, "its address was changed")
		if b.wantSeen(mcp.TasksGet, 2); len(other.seen(mcp.TasksGet)) > 0 {
			b.Error("another URL received a poll")
		}
	})
}

func TestTaskOutlastsAnOutageOfItsURL(t *testing.T) {
	first := legacy()
	twoURLs(t, first, func(b *fixture, _ *fake, _ func()) {
		b.change(func(u *record.Upstream) { u.HealthCheck.Threshold = 1 })
		c := plainUser("a")
		began, _ := b.deliver(c, mcp.ToolsCall)
		c.Instance = &began.Instance
		first.scriptWithProbes(rejectWith(503, ""))
		first.script(mcp.TasksGet, rejectWith(503, ""))
		_, err := b.deliver(c, mcp.TasksGet)
		b.wantFault(err, fault.Overloaded)
		first.script(mcp.TasksGet, nil)
		if r, err := b.deliver(c, mcp.TasksGet); err != nil || r != began {
			b.Errorf("the poll has the receipt %+v, want %+v: %v", r, began, err)
		}
	})
}

func TestReplacedProcessReceivesTheNextRoundOfItsCall(t *testing.T) {
	c := newChangingCluster(t, record.Upstream{})
	before, bound := pidOf(t, c.n2, ann), ann
	_, r, err := c.n2.Deliver(t.Context(), "kid", ann, mcp.Request("1", mcp.ToolsCall, []byte(`{"name":"form"}`)), nil)
	if bound.Instance = &r.Instance; err != nil {
		t.Fatal(err)
	}
	c.change(pinVersion)
	queued := c.startQueued(ann)
	if pidOf(t, c.n2, bound) != before {
		t.Error("another process received the round")
	}
	if err := queued(); err != nil {
		t.Errorf("the new call failed: %v", err)
	}
	if _, err := do(t, c.n2, bound, "pid", nil); fault.Of(err) != fault.OutcomeUnknown {
		t.Errorf("a round for the ended process returned %v", err)
	}
}

func TestDrainDoesNotWaitForAnAbandonedCall(t *testing.T) {
	c := newChangingCluster(t, record.Upstream{})
	_, r, err := c.n2.Deliver(t.Context(), "kid", ann, mcp.Request("1", mcp.ToolsCall, []byte(`{"name":"form"}`)), nil)
	if err != nil {
		t.Fatal(err)
	}
	c.change(pinVersion)
	queued := c.startQueued(ann)
	if c.n2.Abandon(t.Context(), &r.Instance); queued() != nil {
		t.Error("the new call failed")
	}
}

func TestThrottledServerReceivesNoProbe(t *testing.T) {
	f := legacy()
	f.script("tools/call", rejectWith(429, "", "Retry-After", "1"))
	inBubble(t, f, func(b *fixture) {
		for range 2 {
			_, err := b.deliver(approved("a"), mcp.ToolsCall)
			b.wantFault(err, fault.OutcomeUnknown)
		}
		b.wantSeen("tools/list", 1)
		_, _ = b.deliver(approved("b"), mcp.ToolsCall)
		b.wantSeen("tools/list", 2)
	})
}
