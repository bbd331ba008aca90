package upstream_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func (b *fixture) wantFailing(want bool, when string) {
	b.Helper()
	if _, failing := b.targets(); len(failing) > 0 != want {
		b.Errorf("%s: failing are %v", when, failing)
	}
}

func TestARejectedCallerIsNotAnOutage(t *testing.T) {
	for transport, scheme := range map[string]string{record.TransportWebSocket: "ws", record.TransportSSE: "http", record.TransportHTTP: "http"} {
		for _, status := range []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests} {
			t.Run(transport+" "+http.StatusText(status), func(t *testing.T) {
				synctestFixture(t, legacy(), func(b *fixture) {
					b.change(func(r *record.Upstream) {
						r.URL, r.Transport, r.ForwardHeaders = scheme+"://strict.example:80/mcp", transport, []string{"X-Key"}
					})
					synctest.Wait() // probes need a running node
					_, _ = b.call(user("a"), nil)
					b.wantFailing(true, "before the server starts")
					defer b.serve("strict.example:80", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))()
					time.Sleep(time.Minute)
					b.wantFailing(false, "after a rejected probe")
					for range 5 {
						_, _ = b.call(user("a"), nil)
						b.wantFailing(false, "after a rejected call")
					}
				})
			})
		}
	}
}

func TestHandshakeTimeoutsAreProbedUntilTheServerResponds(t *testing.T) {
	f := legacy()
	synctestFixture(t, f, func(b *fixture) {
		b.change(func(r *record.Upstream) { r.RequestTimeout = 1000 })
		b.ok(user("a"), nil)
		f.script(mcp.Initialize, (*fakeRequest).gone)
		f.script(mcp.Discover, (*fakeRequest).gone)
		for range 3 {
			_, _ = b.call(user("b"), nil)
		}
		b.wantFailing(true, "while the server hangs")
		f.script(mcp.Initialize, nil)
		f.script(mcp.Discover, nil)
		time.Sleep(time.Minute)
		b.wantFailing(false, "after the recovery")
	})
}

func TestAnSSEStreamThatDoesNotOpenIsAFailedConnection(t *testing.T) {
	for _, sendsHeaders := range []bool{false, true} {
		synctestFixture(t, legacy(), func(b *fixture) {
			var recovered atomic.Bool
			defer b.serve("old.example:80", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if recovered.Load() {
					w.WriteHeader(http.StatusBadRequest)
					return
				}
				if sendsHeaders && r.Method == http.MethodGet {
					(&fakeRequest{ResponseWriter: w}).stream()
				}
				select {
				case <-r.Context().Done():
				case <-time.After(time.Minute):
				}
			}))()
			b.change(func(r *record.Upstream) { r.URL, r.Transport = "http://old.example:80/mcp", record.TransportSSE })
			_, _ = b.call(user("a"), nil)
			b.wantFailing(true, "after one timeout")
			recovered.Store(true)
			time.Sleep(time.Minute)
			b.wantFailing(false, "after the recovery")
		})
	}
}
