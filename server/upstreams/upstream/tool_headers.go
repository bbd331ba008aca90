package upstream

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxTools     = 10_000 // tools with cached headers, per upstream
	maxToolPages = 100    // pages per listing by the gateway
)

// A toolHeaderCache caches which tool arguments a modern upstream mirrors in headers, according to
// its latest listing. It learns from the tools/list results that pass through, and lists the tools
// itself when an unknown tool is called.
//
// The arguments of event types are mirrored in the same way, and have a second cache.
type toolHeaderCache struct {
	listing singleFlight[struct{}]

	mu       sync.Mutex // never held while blocking
	byName   map[string][]mcp.HeaderParam
	complete bool // all pages have been seen since the last change

	notBefore time.Time // prepare does not list until then, because the upstream rejected a listing
}

// headerCache returns the cache for the name in a request with the given method, or nil if the method mirrors no
// arguments.
func (up *upstream) headerCache(method string) *toolHeaderCache {
	switch {
	case method == mcp.ToolsCall:
		return &up.tools
	case mcp.NamesEvent(method):
		return &up.eventTypes
	default:
		return nil
	}
}

// listOf returns the method that lists the items of t, and the member of its result that holds them.
func (up *upstream) listOf(t *toolHeaderCache) (method, member string) {
	if t == &up.eventTypes {
		return mcp.EventsList, "events"
	}
	return mcp.ToolsList, "tools"
}

// params returns the header arguments of a tool, or nil if the tool was not listed.
func (t *toolHeaderCache) params(tool string) []mcp.HeaderParam {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byName[tool]
}

// prepare lists the tools if tool is unknown and the cache is incomplete. If that fails, the call
// is sent without the headers, and the upstream rejects it if it requires them.
func (t *toolHeaderCache) prepare(ctx context.Context, p *path, c *Caller, tool string) {
	t.mu.Lock()
	_, known := t.byName[tool]
	needed := !known && !t.complete && !time.Now().Before(t.notBefore)
	t.mu.Unlock()
	if needed {
		_ = t.refresh(ctx, p, c)
	}
}

// invalidate invalidates the cache after the upstream reports a change to its tools.
func (t *toolHeaderCache) invalidate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.complete = false
	clear(t.byName)
}

// refresh lists all tools. The headers apply to every replica, so a held replica must not supply them.
func (t *toolHeaderCache) refresh(ctx context.Context, p *path, c *Caller) (err error) {
	if p.up.balancer.holds(c.replica) {
		unbound := *c
		unbound.replica = 0
		if p, err = p.up.directPath(ctx, &unbound, p.era); err != nil {
			return err
		}
	}
	_, err = t.listing.do(ctx, func() (struct{}, error) {
		return struct{}{}, t.list(ctx, p, c)
	})
	return err
}

func (t *toolHeaderCache) list(ctx context.Context, p *path, c *Caller) error {
	method, member := p.up.listOf(t)
	err := mcp.Paginate(member, maxToolPages, func(cursor []byte) ([]byte, error) {
		var params []byte
		if cursor != nil {
			params = mcp.WithField(nil, cursor, "cursor")
		}
		reply, err := p.roundTrip(ctx, c, mcp.Request(mcp.NumberID(0), method, params))
		if err != nil {
			return nil, p.up.toFault(err)
		}
		if reply.Kind() != mcp.KindResult {
			return nil, reply.Err()
		}
		t.cachePage(p.up, reply.Result(), cursor == nil)
		return reply.Result(), nil
	}, func([]byte, bool) bool { return true })
	t.mu.Lock()
	defer t.mu.Unlock()
	t.complete = t.complete || err == nil
	t.notBefore = time.Now().Add(mcp.Backoff(err, time.Second))
	return err
}

// cachePage caches one page of tools/list. It returns the page without the tools that violate the
// x-mcp-header rules, which clients must not see.
func (t *toolHeaderCache) cachePage(up *upstream, result []byte, first bool) []byte {
	_, member := up.listOf(t)
	tools := mcp.Field(result, member)
	found := make(map[string][]mcp.HeaderParam)
	var kept [][]byte
	dropped := 0
	for tool := range strictjson.Elements(tools) {
		name, _ := mcp.Text(mcp.Field(tool, "name"))
		params, err := mcp.HeaderParams(mcp.Field(tool, "inputSchema"))
		if err != nil {
			dropped++
			up.metrics.toolDropped()
			up.log.Warn("tool dropped from the list", "tool", sanitize(name), "reason", sanitize(err.Error()))
			continue
		}
		found[name] = params
		kept = append(kept, tool)
	}
	t.addPage(found, first, mcp.Field(result, "nextCursor") == nil)
	if dropped == 0 {
		return result
	}
	list := append([]byte{'['}, bytes.Join(kept, []byte{','})...)
	return mcp.WithField(result, append(list, ']'), member)
}

// addPage adds one page to the cache. A page that is the whole list replaces the cache.
func (t *toolHeaderCache) addPage(page map[string][]mcp.HeaderParam, first, last bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil || first && last {
		t.byName = make(map[string][]mcp.HeaderParam, len(page))
	}
	for name, params := range page {
		if _, known := t.byName[name]; known || len(t.byName) < maxTools {
			t.byName[name] = params
		}
	}
	if last {
		t.complete = true
	}
}
