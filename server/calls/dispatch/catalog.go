package dispatch

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// listedFor holds the capabilities for listing upstreams. A client that lacks a capability finds out
// when it calls the tool. Some upstreams list their views only to a client that supports MCP Apps.
var listedFor = mcp.WithField([]byte(upstream.CatalogCapabilities), []byte(`{"mimeTypes":["text/html;profile=mcp-app"]}`), "extensions", mcp.ExtensionUI)

// Catalog returns the catalog's client for upstreams. It uses a dedicated principal, and
// rejects server-to-client requests.
func (d *Dispatcher) Catalog() catalog.Upstreams {
	return lister{d, upstream.Caller{Principal: record.Catalog, Capabilities: listedFor}}
}

type lister struct {
	dispatcher *Dispatcher
	caller     upstream.Caller
}

func (l lister) Open(ctx context.Context, alias string) (catalog.Opened, error) {
	o, err := l.dispatcher.Open(ctx, l.caller, ForUpstream(alias, false, nil))
	return catalog.Opened{Modern: o.Modern, Version: string(o.Version), Initialize: o.Initialize, Discover: o.Discover, Dual: o.Dual, Personal: o.Personal}, err
}

func (l lister) Request(ctx context.Context, alias, method string, params []byte) ([]byte, error) {
	answer, err := l.dispatcher.Call(ctx, l.caller, ForUpstream(alias, false, mcp.Request(mcp.NumberID(0), method, params)), nil)
	if err != nil {
		return nil, err
	}
	if answer.Kind() != mcp.KindResult {
		return nil, answer.Err()
	}
	return answer.Result(), nil
}

func (l lister) Listen(ctx context.Context, alias string, heard func(method string), gap func()) error {
	w := upstream.Watch{Tools: true, Prompts: true, Resources: true, AnyEra: true, Missed: gap}
	return l.dispatcher.Listen(ctx, l.caller, ForUpstream(alias, false, nil), w, func(m *mcp.Message) { heard(m.Method()) })
}
