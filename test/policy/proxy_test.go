package policy

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// A proxy stands in front of each URL of an HTTP upstream. If the server breaks a connection before it
// responds, or is down, the proxy responds with the same page to every request, including a probe.
type proxy struct {
	status     int // 0 means no proxy
	retryAfter bool
}

// proxyStatuses lacks 404, with which a server states that it has lost a session.
var proxyStatuses = table[int]{{3, "none", 0}, {1, "400", 400}, {1, "500", 500}, {1, "502", 502}, {3, "503", 503}}

// crashOutage ends before the user's call if the neighbor's earlier call has caused it.
const crashOutage = propagation / 2

// pickProxy can also make a tool crash that would succeed, because few plans have a failure for the proxy to hide.
func (p *plan) pickProxy(c *chooser) {
	if p.wire != overHTTP {
		return
	}
	if p.proxy.status = pick(c, "proxy", proxyStatuses); p.proxy.status == 0 {
		return
	}
	p.proxy.retryAfter = pick(c, "Retry-After", chance(40))
	if p.ending == success && len(p.events) == 0 && pick(c, "crash behind the proxy", chance(60)) {
		p.ending = crash
	}
}

// A backend is the time for which the proxy can reach the server of a site.
type backend struct {
	ctx  context.Context
	stop context.CancelFunc
}

func (s *site) startBackend() {
	ctx, stop := context.WithCancel(s.serving)
	s.backend.Store(&backend{ctx, stop})
}

// stopBackend breaks the proxy's connections to the server, and rejects new connections for a while.
func (s *site) stopBackend(outage time.Duration) {
	s.backend.Load().stop()
	s.background.Go(func() {
		if sleep(s.ctx, outage) {
			s.startBackend()
		}
	})
}

func (s *site) serveProxy(w http.ResponseWriter, r *http.Request) {
	if s.forward(w, r) {
		return
	}
	if w.Header().Get("Content-Type") != "" || r.Context().Err() != nil { // the response has begun, or the gateway has left
		panic(http.ErrAbortHandler)
	}
	if clear(w.Header()); s.proxy.retryAfter {
		w.Header().Set("Retry-After", "5")
	}
	s.record(replaced, r.Method)
	w.Header().Set("Content-Type", "text/html")
	w.WriteHeader(s.proxy.status)
	fmt.Fprintf(w, "<html><body><h1>%s</h1></body></html>", http.StatusText(s.proxy.status))
}

// forward reports whether the server has completed its response.
func (s *site) forward(w http.ResponseWriter, r *http.Request) (completed bool) {
	server := s.backend.Load()
	if server.ctx.Err() != nil {
		return false
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(server.ctx, cancel)()
	defer func() {
		if p := recover(); p != nil && p != http.ErrAbortHandler {
			panic(p)
		}
	}()
	s.instance.ServeHTTP(w, r.WithContext(ctx))
	return true
}
