package router

import (
	"cmp"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// changes tells the streams of this node that clients see something else. It keeps no
// changes: who opens a stream is told that it may have missed something.
type changes struct {
	mu     sync.Mutex
	next   chan struct{} // closed by the next change of the catalogue; nil: nobody waits for it
	newest moment        // that was announced; what has not changed yet is nil
}

// spread is how long word of a change is held back. A client that hears of it asks
// for the list at once, perhaps another node: in a healthy cluster all have applied
// the change within 20 ms of the first.
const spread = 100 * time.Millisecond

// announce takes a new edition of the catalogue with the one before, or new rules of access, and
// tells of it after spread. The catalogue calls it after each change, also after one that an
// upstream speaks of and nobody can see.
func (r *Router) announce(was, is moment) {
	c := &r.changes
	c.mu.Lock()
	defer c.mu.Unlock()
	if is.catalogue != nil && c.next != nil {
		close(c.next)
		c.next = nil
	}
	now := r.now()
	before := moment{
		catalogue: cmp.Or(was.catalogue, c.newest.catalogue, now.catalogue),
		rules:     cmp.Or(c.newest.rules, now.rules),
	}
	now = moment{cmp.Or(is.catalogue, before.catalogue), cmp.Or(is.rules, before.rules)}
	c.newest = now
	time.AfterFunc(spread, func() {
		r.tell(before, now)
		if before.catalogue != now.catalogue {
			r.views.forget()
			r.lists.forget()
			r.searches.forget()
		}
	})
}

// tell compares what clients see once for each endpoint that somebody listens to, and each
// sight that they have there.
func (r *Router) tell(before, now moment) {
	type view struct {
		endpoint string
		was, is  door.Sight
	}
	told := make(map[view][]*notice)
	for _, s := range r.table.all() {
		v := view{s.e.name(), s.e.sight(before), s.e.sight(now)}
		if before.catalogue == now.catalogue && v.was == v.is {
			continue
		}
		lists, known := told[v]
		if !known {
			s.e.differs(before, now, func(method string) { lists = append(lists, listNotice(method)) })
			told[v] = lists
		}
		s.tell(lists, true)
	}
}

// awaited is closed by the next change of the catalogue.
func (c *changes) awaited() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next == nil {
		c.next = make(chan struct{})
	}
	return c.next
}

func isListChange(method string) bool {
	switch method {
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged:
		return true
	}
	return false
}

const (
	// relistWait is how long a call waits for the new list after its upstream has said that
	// there is one. Who hears of it asks at once, and many hear of it nowhere else.
	relistWait = 2 * time.Second

	// idleFor is how long nobody waits for the lists of an upstream that spoke of a change,
	// and there was none.
	idleFor = time.Minute
)

// listedAnew waits until this node has other lists of the upstream than before it spoke of
// a change. False means that there is nothing new to tell: if there is later, the client's
// own stream has it.
func (w *sessionCall) listedAnew() bool {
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
		w.r.idle.note(server)
		return false
	}
}

// idleness remembers which upstreams speak of changes that are none.
type idleness struct {
	mu    sync.Mutex
	since map[string]time.Time // by alias, at most maxProfiles
}

func (i *idleness) of(alias string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return time.Since(i.since[alias]) < idleFor
}

func (i *idleness) note(alias string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.since == nil || len(i.since) >= maxProfiles {
		i.since = make(map[string]time.Time)
	}
	i.since[alias] = time.Now()
}
