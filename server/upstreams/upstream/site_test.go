package upstream_test

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

const otherAddress = "other.example:80"

// twoURLs runs a test with an upstream that has a second URL, and what serves it. The
// first is served until stop is called.
func twoURLs(t *testing.T, first *fake, test func(b *fixture, other *fake, stop func())) {
	const began = "began.example:80" // the bed's own server is not used
	synctestFixture(t, first, func(b *fixture) {
		other := legacy()
		other.count = 100 // ids of its sessions differ
		b.rec.FallbackURLs = []string{"http://" + otherAddress + "/mcp"}
		b.rec.URL = "http://" + began + "/mcp"
		stop := sync.OnceFunc(b.serve(began, first))
		defer stop()
		defer b.serve(otherAddress, other)()
		test(b, other, stop)
	})
}

func synctestFixture(t *testing.T, f *fake, test func(b *fixture)) {
	inBubble(t, f, func(b *fixture) {
		test(b)
		b.change(func(u *record.Upstream) { u.Disabled = true })
		b.ups.Refresh("up") // what probes is gone before its servers are
		synctest.Wait()
	})
}

func (b *fixture) targets() (inUse string, failing []string) {
	b.Helper()
	list, err := b.ups.Health(b.Context(), "", "up")
	if err != nil {
		b.Fatal(err)
	}
	for _, h := range list {
		if h.InUse {
			inUse = h.Target
		}
		if h.Failing {
			failing = append(failing, h.Target)
		}
	}
	return inUse, failing
}

func TestASessionMovesToTheNextURLWhenItsOwnRefuses(t *testing.T) {
	first := legacy()
	twoURLs(t, first, func(b *fixture, other *fake, stop func()) {
		b.change(func(u *record.Upstream) { u.HealthCheck.Interval = 3_600_000 }) // probes open sessions, too
		b.ok(user("a"), nil)
		b.ok(user("b"), nil)
		stop()
		begun := time.Now()
		b.ok(user("a"), nil)
		if took := time.Since(begun); took > time.Second {
			b.Errorf("the call took %v", took)
		}
		if inUse, failing := b.targets(); inUse != "http://other.example:80 (URL 2)" || !slices.Equal(failing, []string{"http://began.example:80 (URL 1)"}) {
			b.Errorf("in use is %s, failing %v", inUse, failing)
		}
		b.ok(user("b"), nil)
		if n := len(other.seen("initialize")); n != 2 {
			b.Errorf("%d sessions were opened at the other URL", n)
		}
		if last := b.bound[len(b.bound)-1]; last.Site != 1 || string(last.Session) != "s102" {
			b.Errorf("bound to %+v", last)
		}
		// A node that has not seen the first fail goes where the attachment says.
		c := bound("c", "s101")
		c.Attachment.Site = 1
		b.ok(c, nil)
		if n := len(other.seen("tools/call")); n != 3 {
			b.Errorf("%d calls came to the other URL", n)
		}
	})
}

func TestACallThatMayHaveArrivedIsNotSentToAnotherURL(t *testing.T) {
	first := legacy()
	first.on["tools/call"] = func(h *fakeRequest) {
		nc, _, err := http.NewResponseController(h.ResponseWriter).Hijack()
		if err == nil {
			_ = nc.Close()
		}
	}
	twoURLs(t, first, func(b *fixture, other *fake, _ func()) {
		for range 5 {
			_, err := b.call(user("a"), nil)
			if fault.Of(err) == fault.OutcomeUnknown {
				continue
			}
			if err != nil {
				b.Fatal(err)
			}
			break // by now the first counts as failing
		}
		if n, m := len(first.seen("tools/call")), len(other.seen("tools/call")); n != 3 || m != 1 {
			b.Errorf("%d calls were broken at the first URL, %d came to the other; want 3 and 1", n, m)
		}
	})
}

func TestTheFirstURLIsUsedAgainOnceItHasAnsweredForAWhile(t *testing.T) {
	first := legacy()
	twoURLs(t, first, func(b *fixture, other *fake, stop func()) {
		stop()
		b.ok(user("a"), nil)
		defer b.serve("began.example:80", first)()
		time.Sleep(upstream.DefaultCheckInterval + time.Second)
		if _, failing := b.targets(); len(failing) != 0 {
			b.Errorf("the first URL answers its probes and is still %v", failing)
		}
		b.ok(user("b"), nil)
		if n := len(first.seen("tools/call")); n != 0 {
			b.Error("it was used at once")
		}
		time.Sleep(upstream.ReturnAfter)
		b.ok(user("c"), nil)
		b.ok(user("a"), nil)
		if n, m := len(first.seen("tools/call")), len(other.seen("tools/call")); n != 1 || m != 3 {
			b.Errorf("%d calls at the first URL and %d at the other; what was open there stays", n, m)
		}
	})
}

func TestProbesFindAURLThatIsSilent(t *testing.T) {
	first := legacy()
	twoURLs(t, first, func(b *fixture, other *fake, _ func()) {
		b.ok(user("a"), nil)
		for _, what := range []string{"initialize", "ping", "tools/call", "server/discover"} {
			first.script(what, (*fakeRequest).gone)
		}
		time.Sleep(5 * upstream.DefaultCheckInterval)
		if _, failing := b.targets(); len(failing) != 1 {
			b.Fatalf("failing are %v", failing)
		}
		begun := time.Now()
		b.ok(user("a"), nil)
		if took := time.Since(begun); took > time.Second || len(other.seen("tools/call")) != 1 {
			b.Errorf("the call took %v", took)
		}
	})
}

func TestAnErrorIsASignOfLife(t *testing.T) {
	first := legacy()
	first.on["ping"] = func(h *fakeRequest) { h.fail(http.StatusNotFound, mcp.CodeMethodNotFound, "no such method") }
	synctestFixture(t, first, func(b *fixture) {
		b.change(func(u *record.Upstream) { u.HealthCheck = record.HealthCheck{Interval: 1000} })
		b.ok(user("a"), nil)
		time.Sleep(time.Minute)
		if _, failing := b.targets(); len(failing) != 0 {
			b.Errorf("failing are %v", failing)
		}
		if n := len(first.seen("ping")); n < 50 {
			b.Errorf("%d probes in a minute", n)
		}
		if n := len(first.seen("initialize")); n != 2 {
			b.Errorf("%d sessions for a caller and the probes", n)
		}
	})
}

func TestProbesAreNotSentWhereCallsAreAnswered(t *testing.T) {
	first := legacy()
	synctestFixture(t, first, func(b *fixture) {
		b.change(func(u *record.Upstream) { u.HealthCheck = record.HealthCheck{Interval: 1000} })
		for range 100 {
			b.ok(user("a"), nil)
			time.Sleep(100 * time.Millisecond)
		}
		b.wantSeen("ping", 0)
	})
}

func TestAnUpstreamOfOneURLIsToldToBeFailingAndCalledAllTheSame(t *testing.T) {
	first := legacy()
	first.on["tools/call"] = func(h *fakeRequest) { h.WriteHeader(http.StatusBadGateway) }
	synctestFixture(t, first, func(b *fixture) {
		for range 5 {
			_, _ = b.call(user("a"), nil)
		}
		if _, failing := b.targets(); len(failing) != 1 {
			b.Errorf("failing are %v", failing)
		}
		b.wantSeen("tools/call", 5)
	})
}

func TestAURLThatRefusesEverythingIsFailing(t *testing.T) {
	for _, status := range []int{http.StatusInternalServerError, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			first := legacy()
			twoURLs(t, first, func(b *fixture, other *fake, _ func()) {
				b.ok(user("a"), nil)
				for _, what := range []string{"initialize", "ping", "tools/call", "server/discover", "GET"} {
					first.script(what, func(h *fakeRequest) { http.Error(h, "<html>", status) })
				}
				time.Sleep(5 * upstream.DefaultCheckInterval)
				b.ok(user("a"), nil)
				if n := len(other.seen("tools/call")); n != 1 {
					b.Errorf("%d calls came to the other URL", n)
				}
			})
		})
	}
}

func TestAURLThatFailsToOfferAStreamIsWell(t *testing.T) {
	first := legacy()
	first.on["GET"] = func(h *fakeRequest) { http.Error(h, "no streams here", http.StatusInternalServerError) }
	twoURLs(t, first, func(b *fixture, _ *fake, _ func()) {
		b.ok(user("a"), nil)
		_, stop := b.hearing(user("a"), upstream.Watch{Tools: true})
		defer func() { _ = stop() }()
		for range 20 {
			time.Sleep(time.Second)
			if _, failing := b.targets(); len(failing) != 0 {
				b.Fatalf("failing: %v", failing)
			}
		}
	})
}

func TestWhatOneCallerIsRefusedWithTakesNoURLFromOthers(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusInternalServerError} {
		first := legacy()
		first.on["tools/call"] = func(h *fakeRequest) { http.Error(h, "not you", status) }
		twoURLs(t, first, func(b *fixture, _ *fake, _ func()) {
			for range 60 {
				_, _ = b.call(user("a"), nil)
				time.Sleep(time.Second)
			}
			if inUse, failing := b.targets(); inUse != "http://began.example:80 (URL 1)" || len(failing) != 0 {
				b.Errorf("HTTP %d: in use is %s, failing %v", status, inUse, failing)
			}
		})
	}
}

func TestAKeyInTheURLIsNotTold(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		b.change(func(u *record.Upstream) { u.URL = "http://" + address + "/key/mcp?key=1" })
		b.ok(user("a"), nil)
		if inUse, _ := b.targets(); inUse != "http://"+address {
			b.Errorf("in use is %s", inUse)
		}
	})
}
