package upstream

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// listenModern sends subscriptions/listen and reads its stream.
func (l *listener) listenModern(ctx context.Context, p *path) error {
	c, err := p.newCall(ctx, l.caller, mcp.Request(mcp.NumberID(0), mcp.SubscriptionsListen, l.filter()))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.up.recent.hold(ctx)
	res, err := c.site.send(ctx, &httpclient.Request{Method: http.MethodPost, URL: c.url, Header: c.header, Body: c.message.Bytes(), Idempotent: true})
	if err != nil {
		return err
	}
	b, err := openBody(ctx, p.up.newMeter(), res)
	if err != nil {
		return err
	}
	defer b.close()
	if res.Status >= 300 {
		r := readRejection(ctx, b)
		if r.status == http.StatusUnauthorized {
			p.up.invalidateCredential(p.sentCredential) // the next attempt uses a new token
		}
		if p.era.contradictedBy(r) {
			if p.up.eraChanged(ctx, p.era) {
				return r
			}
			return fmt.Errorf("%w: %v", errNoStream, r) //nolint:errorlint // callers must match only errNoStream
		}
		return r
	}
	if b.format != formatStream {
		reply, err := c.readJSON(ctx, b)
		if err == nil && reply.Kind() == mcp.KindFailure {
			return fmt.Errorf("%w: %s", errNoStream, sanitize(reply.Err().Message))
		}
		return err
	}
	return l.readSubscription(ctx, p, c, b)
}

// filter returns the params for subscriptions/listen.
func (l *listener) filter() []byte {
	params := []byte(`{"notifications":{}}`)
	set := func(wanted bool, name string) {
		if wanted {
			params = mcp.WithField(params, []byte("true"), "notifications", name)
		}
	}
	set(l.watch.Tools, "toolsListChanged")
	set(l.watch.Prompts, "promptsListChanged")
	set(l.watch.Resources, "resourcesListChanged")
	if len(l.watch.URIs) > 0 {
		if list, err := mcp.Marshal(l.watch.URIs); err == nil {
			params = mcp.WithField(params, list, "notifications", "resourceSubscriptions")
		}
	}
	return params
}

// readSubscription reads a subscriptions/listen stream until it ends. The upstream may end it at
// any time by sending a result.
func (l *listener) readSubscription(ctx context.Context, p *path, c *call, b *body) error {
	events, metered := b.events(ctx)
	for {
		e, err := events.Next()
		if err != nil {
			return err
		}
		list, err := parseMessages(e.Data)
		if len(e.Data) > 0 && err != nil {
			p.up.warnLimited("upstream sent an invalid message", "error", sanitize(err.Error()))
		}
		for _, m := range list {
			switch {
			case m.Kind() == mcp.KindResult:
				return io.EOF
			case m.Kind() == mcp.KindFailure:
				return fmt.Errorf("listening: %s", sanitize(m.Err().Message))
			case m.Kind() == mcp.KindNotification:
				l.handleNotification(p, m)
			}
		}
		metered.Release()
	}
}

// handleNotification handles a notification from subscriptions/listen.
func (l *listener) handleNotification(p *path, m *mcp.Message) {
	switch m.Method() {
	case mcp.Acknowledged:
		l.rejectedURIs = l.missingURIs(m)
		l.streamOpened(true)
		return
	case mcp.ToolsListChanged:
		p.up.tools.invalidate()
	}
	l.deliver(m.WithParams(mcp.WithoutProtocolMeta(orEmpty(m.Params()))))
}

// missingURIs returns the requested URIs that are missing from an acknowledgment.
func (l *listener) missingURIs(acknowledged *mcp.Message) []string {
	granted := make(map[string]bool)
	for element := range strictjson.Elements(mcp.Field(acknowledged.Params(), "notifications", "resourceSubscriptions")) {
		uri, _ := mcp.Text(element)
		granted[uri] = true
	}
	return slices.DeleteFunc(slices.Clone(l.watch.URIs), func(uri string) bool { return granted[uri] })
}

// listenModernOnChannel is like listenModern for a connection-based upstream.
func (l *listener) listenModernOnChannel(ctx context.Context, p *path) error {
	c, err := p.newCall(ctx, l.caller, mcp.Request(mcp.NumberID(0), mcp.SubscriptionsListen, l.filter()))
	if err != nil {
		return err
	}
	received := false
	end, err := p.state.channel.subscribe(ctx, c, func(m *mcp.Message) {
		received = true
		l.handleNotification(p, m)
	})
	switch {
	case ctx.Err() != nil:
		c.sendCancellation(ctx, err)
		return context.Cause(ctx)
	case err != nil:
		return err
	case end.Kind() != mcp.KindFailure:
		return io.EOF
	case received:
		return fmt.Errorf("listening: %s", sanitize(end.Err().Message))
	default:
		return fmt.Errorf("%w: %s", errNoStream, sanitize(end.Err().Message))
	}
}
