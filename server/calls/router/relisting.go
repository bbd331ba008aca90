package router

import (
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

const (
	// relistWait is how long a call waits for the new list after its upstream reports a change.
	// Notified clients request the list immediately, and many receive the notification only on the
	// call's stream.
	relistWait = 2 * time.Second

	// spuriousChangeBackoff is how long calls skip that wait after an upstream reported a change
	// that did not happen.
	spuriousChangeBackoff = time.Minute
)

// awaitRelisting waits for this node's listing of the upstream to change after the upstream
// reported a change, and reports whether it did. A later change is delivered on the client's GET
// stream.
func (w *sessionCall) awaitRelisting() bool {
	server := w.to.Server()
	now := func() *catalog.Slice {
		s, _ := w.r.catalog.Now().All.Slice(server)
		return s
	}
	if w.former == nil {
		w.former = now()
	}
	idle := w.r.idle.of(server)
	for late := time.After(relistWait); ; {
		changed := w.r.changes.awaited()
		if now() != w.former || idle {
			return now() != w.former
		}
		select {
		case <-changed:
			continue
		case <-late:
		case <-w.ctx.Done():
		}
		w.r.idle.record(server)
		return false
	}
}

const maxSpurious = 4096 // tracked upstreams

// spuriousChanges tracks upstreams that report list changes although nothing changed.
type spuriousChanges struct {
	mu    sync.Mutex
	since map[string]time.Time // by alias; at most maxSpurious entries
}

func (i *spuriousChanges) of(alias string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return time.Since(i.since[alias]) < spuriousChangeBackoff
}

func (i *spuriousChanges) record(alias string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.since == nil || len(i.since) >= maxSpurious {
		i.since = make(map[string]time.Time)
	}
	i.since[alias] = time.Now()
}
