package router

import (
	"bytes"
	"context"

	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

const (
	maxListBytes = 4 << 20 // per page; some clients read only the first page

	// listTTL is how long a modern client can cache a list if it does not listen for changes, in
	// milliseconds.
	listTTL = "10000"
)

// list serves a list request at an aggregate without contacting upstreams. All nodes with the same
// applied state return the same response.
func (r *Router) list(ctx context.Context, q *exchange.Request, m *exchange.Message, c *claim, view *catalog.View, v mcp.Version) exchange.Answer {
	cursor, e := cursorOf(c)
	if e != nil {
		return reject(q, m, e)
	}
	k := pageKey{view, m.Method(), v.Modern(), r.dispatcher.Schemas(), c.tasks}
	if u := capacity.UsageOf(ctx); u != nil {
		if err := u.AwaitResponse(ctx, int64(r.pageSize(k, cursor))); err != nil {
			return reject(q, m, mcp.FromFault(err, q.ID))
		}
	}
	result, err := r.page(k, cursor, q.Only)
	if err != nil {
		return reject(q, m, mcp.InvalidParams("unknown params.cursor of %s: %v", m.Method(), err))
	}
	if v.Modern() {
		result = completed(m.Method(), result, r.infoOf(view))
	}
	return exchange.Answer{Message: mcp.Answer(m.ID(), result)}
}

func cursorOf(c *claim) (string, *mcp.Error) {
	raw := mcp.Field(c.params, "cursor")
	if raw == nil || string(raw) == "null" {
		return "", nil
	}
	cursor, ok := mcp.Text(raw)
	if !ok {
		return "", mcp.InvalidParams("params.cursor is not a string")
	}
	return cursor, nil
}

// Limits in bytes.
const (
	maxPages          = 36 << 20 // of the page cache
	maxRequestedPages = 4 << 20  // of the views that the keys of Router.requestedPages retain
)

// lists caches the encoded first page of each list of a view.
type lists = bytecache.Cache[pageKey, []byte]

type pageKey struct {
	view    *catalog.View
	method  string
	modern  bool // era of the encoding
	schemas *guardrail.Schemas
	tasks   taskListing
}

// page returns one page of a list, encoded for an era. It caches a page from the second request on, because
// most pages of users with their own permissions are requested only once. It caches no page of a selection.
func (r *Router) page(k pageKey, cursor string, only exchange.Selection) ([]byte, error) {
	if cursor != "" || only != "" {
		return render(k, cursor)
	}
	if known, ok := r.lists.Get(k); ok {
		return known, nil
	}
	result, err := render(k, "")
	if err != nil {
		return nil, err
	}
	if _, again := r.requestedPages.Get(k); !again && r.requestedPages.Fits(k.view.Bytes()) {
		r.requestedPages.Put(k, struct{}{}, k.view.Bytes())
		return result, nil
	}
	return r.lists.Put(k, result, cap(result)+k.view.Bytes()), nil // the key retains the view
}

// pageSize returns the approximate size of a page without encoding it.
func (r *Router) pageSize(k pageKey, cursor string) (size int) {
	if known, ok := r.lists.Get(k); ok && cursor == "" {
		return len(known)
	}
	kind, _, _ := catalog.ListOf(k.method)
	items, _, _ := k.view.Page(kind, cursor, maxListBytes) // page reports the error
	for _, item := range items {
		size += len(item.Aggregate) + 1
	}
	return size
}

// render encodes a page. The catalog holds items from upstreams of all protocol versions, so tools
// are converted to the client's era.
func render(k pageKey, cursor string) ([]byte, error) {
	kind, field, _ := catalog.ListOf(k.method)
	items, next, err := k.view.Page(kind, cursor, maxListBytes)
	if err != nil {
		return nil, err
	}
	list := make([][]byte, len(items))
	for i, item := range items {
		list[i] = item.Aggregate
		if kind == catalog.Tool {
			list[i] = relaxed(k.schemas, item, virtualOf(k.view), item.Worded(k.modern, toolForEra))
			list[i] = k.tasks.restore(list[i], item.Hints)
		}
	}
	return encodeList(field, k.modern, list, next), nil
}

// relaxed returns the definition of an item with an output schema that redacted results satisfy.
func relaxed(s *guardrail.Schemas, item *catalog.Item, via string, definition []byte) []byte {
	if item.Kind != catalog.Tool {
		return definition
	}
	return s.Relax(item.Alias, item.Name, via, definition)
}

// virtualOf returns the name of the virtual server that v belongs to, or "".
func virtualOf(v *catalog.View) string {
	if v.Virtual == nil {
		return ""
	}
	return v.Virtual.Name
}

// toolForEra converts a tool to an era. It returns nil if clients of that era must not see the
// tool.
func toolForEra(tool []byte, modern bool) []byte {
	tool = withoutTask(tool)
	switch {
	case !modern:
		return olderTool(mcp.NewestLegacy, tool)
	case hasBadHeaders(tool):
		return nil
	default:
		return tool
	}
}

// encodeList encodes a list result, skipping nil items.
func encodeList(field string, modern bool, list [][]byte, next string) []byte {
	size := len(`{"":[],"nextCursor":"","ttlMs":}`) + len(field) + len(next) + len(listTTL)
	for _, item := range list {
		size += len(item) + 1
	}
	b := append(make([]byte, 0, size), `{"`+field+`":[`...)
	for _, item := range list {
		if item != nil {
			b = append(append(b, item...), ',')
		}
	}
	b = append(bytes.TrimSuffix(b, []byte{','}), ']')
	if next != "" {
		b = append(append(b, `,"nextCursor":`...), mcp.Quote(next)...)
	}
	if modern {
		b = append(b, `,"ttlMs":`+listTTL...)
	}
	return append(b, '}')
}
