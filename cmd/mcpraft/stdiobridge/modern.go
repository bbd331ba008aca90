package stdiobridge

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxSchemas = 4096 // cached tools with arguments mirrored in headers
	maxPages   = 100  // pages of a tool list
)

// modern forwards requests of the sessionless modern era. HTTP headers mirror parts of the message.
// The headers for tool arguments follow the tool's most recently listed schema.
type modern struct {
	wire *httpWire

	mu    sync.Mutex
	tools map[string][]mcp.HeaderParam // by tool name; only tools that mirror arguments
}

func (d *modern) header(m *mcp.Message) (http.Header, int) {
	h := make(http.Header)
	version, _ := mcp.Text(mcp.Meta(m.Params(), mcp.MetaProtocolVersion))
	h.Set(mcp.HeaderVersion, version)
	h.Set(mcp.HeaderMethod, m.Method())
	field := mcp.NameField(m.Method())
	if field == "" {
		return h, 0
	}
	name, ok := mcp.Text(mcp.Field(m.Params(), field))
	if !ok {
		return h, 0
	}
	h.Set(mcp.HeaderName, mcp.EncodeHeader(name))
	if m.Method() == mcp.ToolsCall {
		d.mu.Lock()
		defer d.mu.Unlock()
		for _, p := range d.tools[name] {
			if value, ok := p.Value(mcp.Field(m.Params(), "arguments")); ok {
				h.Set(p.Name(), mcp.EncodeHeader(value))
			}
		}
	}
	return h, 0
}

func (d *modern) resumes() bool { return false }

// repair refreshes the tool list after a call is rejected because its headers do not match the
// tool's schema.
func (d *modern) repair(ctx context.Context, m *mcp.Message, refusal *mcpclient.Refusal, _ int) (bool, error) {
	if m.Method() != mcp.ToolsCall || refusal.Answer == nil || refusal.Answer.Code != mcp.CodeHeaderMismatch {
		return false, nil
	}
	params := mcp.WithField([]byte("{}"), mcp.Field(m.Params(), "_meta"), "_meta")
	params = mcp.WithoutField(params, "_meta", mcp.MetaProgressToken)
	err := mcp.Paginate("tools", maxPages, func(cursor []byte) ([]byte, error) {
		if cursor != nil {
			params = mcp.WithField(params, cursor, "cursor")
		}
		list := mcp.Request(mcp.TextID("mcpraft-tools"), mcp.ToolsList, params)
		answer, err := d.wire.forward(ctx, list, d, func(*mcp.Message) {})
		if err != nil {
			return nil, err
		}
		d.recordHeaderParams(answer.Result())
		return answer.Result(), nil
	}, func([]byte, bool) bool { return true })
	return err == nil || errors.Is(err, mcp.ErrTooManyPages), nil // otherwise the call stays rejected
}

// recordHeaderParams records which arguments of the listed tools are mirrored in headers.
func (d *modern) recordHeaderParams(result []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for tool := range strictjson.Elements(mcp.Field(result, "tools")) {
		name, _ := mcp.Text(mcp.Field(tool, "name"))
		params, err := mcp.HeaderParams(mcp.Field(tool, "inputSchema"))
		if err != nil || len(params) == 0 {
			delete(d.tools, name)
			continue
		}
		if d.tools == nil {
			d.tools = make(map[string][]mcp.HeaderParam)
		}
		if len(d.tools) < maxSchemas {
			d.tools[name] = params
		}
	}
}

// forward sends a client request.
func (d *modern) forward(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if m.Method() == mcp.SubscriptionsListen {
		return d.listen(ctx, m)
	}
	answer, err := d.wire.forward(ctx, m, d, d.wire.deliver)
	if err == nil && m.Method() == mcp.ToolsList && answer.Err() == nil {
		d.recordHeaderParams(answer.Result())
	}
	return answer, err
}

// listen keeps a subscription alive across nodes until the client cancels it. If a node ends the
// subscription, with or without a result, listen subscribes again. The client receives only the
// first acknowledgment. After each interruption it is notified that everything it subscribed to may
// have changed.
func (d *modern) listen(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	stands, backoff := false, wait.Backoff{Min: firstWait, Max: longestWait}
	each := func(n *mcp.Message) {
		if n.Method() != mcp.Acknowledged || !stands {
			d.wire.deliver(n)
		} else {
			d.notifyAllChanged(n.Params())
		}
		stands = true
		backoff.Reset()
	}
	for {
		answer, err := d.wire.forward(ctx, m, d, each)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case !stands && err != nil:
			return nil, err
		case err == nil && answer.Err() != nil, rejectionOf(err) != nil:
			return answer, err
		}
		if err := backoff.Sleep(ctx); err != nil {
			return nil, err
		}
	}
}

// notifyAllChanged sends the client a change notification for everything listed in a subscription's
// acknowledgment.
func (d *modern) notifyAllChanged(acknowledged []byte) {
	about := mcp.Field(acknowledged, "notifications")
	params := mcp.WithField([]byte("{}"), mcp.Field(acknowledged, "_meta"), "_meta")
	for _, c := range []struct{ flag, method string }{
		{"toolsListChanged", mcp.ToolsListChanged}, {"resourcesListChanged", mcp.ResourcesListChanged}, {"promptsListChanged", mcp.PromptsListChanged},
	} {
		if string(mcp.Field(about, c.flag)) == "true" {
			d.wire.deliver(mcp.Notification(c.method, params))
		}
	}
	if uris := mcp.Field(about, "resourceSubscriptions"); len(uris) > 0 && uris[0] == '[' {
		for uri := range strictjson.Elements(uris) {
			d.wire.deliver(mcp.Notification(mcp.ResourceUpdated, mcp.WithField(params, uri, "uri")))
		}
	}
}
