package router

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A stateSnapshot holds one version of the catalog and the access rules, which together determine
// what clients see.
type stateSnapshot struct {
	catalog *catalog.Snapshot
	rules   *access.Policy
}

func (r *Router) now() stateSnapshot { return stateSnapshot{r.catalog.Now(), r.access.Now()} }

// catalogWait is how long a request waits for the catalog to catch up with the local replica.
const catalogWait = 3 * time.Second

// snapshotFor returns the current snapshot. If q names an unknown server, it first waits for the
// catalog to catch up, because another node may have just created that virtual server.
func (r *Router) snapshotFor(ctx context.Context, q *exchange.Request) (stateSnapshot, error) {
	now := r.now()
	if _, joined := now.unfilteredView(q.Alias); joined {
		return now, nil
	}
	if _, listed := now.catalog.All.Slice(q.Alias); listed {
		return now, nil
	}
	if err := r.dispatcher.Exists(q); fault.Of(err) != fault.NotFound {
		return now, err
	}
	ctx, cancel := context.WithTimeout(ctx, catalogWait)
	defer cancel()
	_, err := r.catalog.Current(ctx)
	return r.now(), err
}

// unfilteredView returns the unfiltered view of a virtual server, or of all upstreams if virtual is
// "". It returns false if the virtual server does not exist.
func (m stateSnapshot) unfilteredView(virtual string) (*catalog.View, bool) {
	if virtual == "" {
		return m.catalog.Shown, true
	}
	return m.catalog.Virtual(virtual)
}

const maxViews = 16 << 20 // size of the view cache, in bytes

// views caches filtered views. Callers with the same permissions share a view.
type views = bytecache.Cache[viewKey, *catalog.View]

type viewKey struct {
	unfiltered *catalog.View
	by         dispatch.Visibility
	forModel   bool // without app-only tools
	forApps    bool // with the unprefixed names that views call
}

// view returns whole, filtered by a visibility filter. It applies a selection to the cached view of the
// caller's permissions, and does not cache the result.
func (r *Router) view(whole *catalog.View, by dispatch.Visibility) *catalog.View {
	if !by.Cacheable() {
		return r.view(whole, by.Only("")).Only(by.Selection())
	}
	if by.Whole() {
		return whole
	}
	k := viewKey{unfiltered: whole, by: by}
	if v, ok := r.views.Get(k); ok {
		return v
	}
	return r.storeView(k, whole, whole.Only(by))
}

// storeView caches v, which is a part of the view from, and returns the cached view.
func (r *Router) storeView(k viewKey, from, v *catalog.View) *catalog.View {
	size := 0
	if v != from {
		size = v.Bytes()
	}
	return r.views.Put(k, v, size)
}
