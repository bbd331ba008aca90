package upstream

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

const maxEndpoint = 4 << 10 // maximum URI length in an endpoint event, in bytes

// An sseLink is the link of an HTTP+SSE (2024-11-05) session. It posts messages to the endpoint
// that the stream announced.
type sseLink struct {
	ch       *channel
	endpoint *url.URL
	body     *body
	events   *sse.Reader
	metered  *membudget.Reader
	sent     *credential // used to open the stream
}

// openSSE opens the stream of a session and waits for its endpoint.
func (s *site) openSSE(ctx context.Context, shared bool) (*channel, error) {
	for renewed := false; ; renewed = true {
		headers, err := s.up.headers(ctx, nil)
		if err != nil {
			return nil, err
		}
		ch, err := s.openSSEWith(ctx, headers, shared)
		r, rejected := errors.AsType[*rejection](err)
		if renewed || !rejected || r.status != http.StatusUnauthorized || !s.up.invalidateCredential(headers.credential) {
			return ch, err
		}
	}
}

func (s *site) openSSEWith(ctx context.Context, headers *headerSet, shared bool) (*channel, error) {
	// The stream is bound to ctx only until it is open, and then outlives the call.
	lifetime, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := func() { cancel(nil) }
	unhook := context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), errTimeout) { // a probe's timeout counts as a failure
			cancel(errTimeout)
		}
		stop()
	})
	s.up.recent.hold(lifetime)
	l, err := s.connectSSE(lifetime, headers)
	if !unhook() && err == nil {
		l.body.close()
		err = context.Cause(ctx)
	}
	if err != nil {
		stop()
		return nil, err
	}
	l.ch = newChannel(s, l, shared)
	l.ch.stop = stop
	if !s.up.ups.spawn(l.run) {
		stop()
		l.body.close()
		return nil, errStopping
	}
	return l.ch, nil
}

func (s *site) connectSSE(ctx context.Context, headers *headerSet) (*sseLink, error) {
	waiting, cancel := context.WithTimeoutCause(ctx, maxHandshakeTime, errTimeout)
	defer cancel()
	opened, stop := context.WithCancelCause(ctx)
	unhook := context.AfterFunc(waiting, func() { stop(context.Cause(waiting)) })
	defer unhook()
	res, err := s.send(asHandshake(opened), &httpclient.Request{Method: http.MethodGet, URL: s.url, Header: headers.get})
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil && errors.Is(context.Cause(opened), errTimeout) { // the endpoint has not arrived
			s.recordHandshakeTimeout()
		}
	}()
	l := &sseLink{sent: headers.credential}
	if l.body, err = openStream(opened, s.up.newMeter(), res); err != nil {
		return nil, err
	}
	l.events, l.metered = l.body.events(ctx)
	l.metered.Persistent = true
	for err == nil && l.endpoint == nil {
		var e sse.Event
		if e, err = l.events.Next(); err == nil && e.Name == "endpoint" {
			l.endpoint, err = s.endpoint(string(e.Data))
		} else if err == nil && e.Name == errorEvent && len(e.Data) > 0 {
			err = fault.New(fault.Unreachable, "upstream %q rejected the connection: %s", s.up.rec.Alias, cmp.Or(s.reasonIn(nil, e.Data, l.sent), noReason)).
				WithDetail(callcause.Detail, callcause.Connect).
				WithDetail("upstream", s.up.rec.Alias)
		}
		l.metered.Release()
	}
	if err != nil {
		l.body.close()
		return nil, err
	}
	return l, nil
}

// endpoint resolves the URL to which a session's messages are posted. It must have the same origin
// as the stream, so that an attacker who can write to the stream cannot redirect the gateway's
// credentials.
func (s *site) endpoint(uri string) (*url.URL, error) {
	if len(uri) > maxEndpoint {
		return nil, fault.New(fault.Unreachable, "upstream %q sent an endpoint of more than %d bytes", s.up.rec.Alias, maxEndpoint).
			WithDetail(callcause.Detail, callcause.BadResponse)
	}
	to, err := s.url.Parse(uri)
	if err != nil || to.User != nil || to.Host == "" {
		return nil, fault.New(fault.Unreachable, "upstream %q sent an endpoint that is not a URL", s.up.rec.Alias).
			WithDetail(callcause.Detail, callcause.BadResponse)
	}
	if s.replaceHostOverride(to); !httpclient.SameOrigin(s.url, to) {
		return nil, fault.New(fault.Unreachable, "upstream %q sent an endpoint on another server", s.up.rec.Alias).
			WithDetail(callcause.Detail, callcause.BadResponse).
			WithHint("the endpoint must have the scheme, host and port of the registered URL")
	}
	if !s.accountReaches(oauth.IsMessageEndpoint, s.url, to) {
		return nil, fault.New(fault.Unreachable, "upstream %q sent an endpoint outside the resource of the account's token", s.up.rec.Alias).
			WithDetail(callcause.Detail, callcause.BadResponse).
			WithHint("configure the server to name an endpoint next to the registered URL, such as /crm/messages for /crm/sse")
	}
	return to, nil
}

// run reads the stream until it ends.
func (l *sseLink) run() {
	ch := l.ch
	var cause error // the last event, if it was an error that no call received
	defer func() { ch.finish(cause) }()
	defer ch.stop()
	defer l.body.close()
	for {
		e, err := l.events.Next()
		if err != nil {
			ch.up.log.Debug("stream of an HTTP+SSE session ended", "error", err)
			if errors.Is(err, netdial.ErrDeadPath) {
				cause = err
			}
			return
		}
		if len(e.Data) > 0 && e.Name == errorEvent {
			cause = l.handleErrorEvent(e.Data)
		} else if len(e.Data) > 0 && (e.Name == "" || e.Name == "message") {
			cause = nil
			if err := ch.handleData(e.Data); err != nil {
				ch.up.warnLimited("upstream sent an invalid message", "error", sanitize(err.Error()), "cut", l.metered.Truncated)
			}
		}
		l.metered.Release()
	}
}

// handleErrorEvent delivers an error event to its call. An event without a request ID can be
// attributed only if one call is in flight, so it is also returned: it may explain the end of the
// stream.
func (l *sseLink) handleErrorEvent(data []byte) error {
	up := l.ch.up
	m, f := l.ch.site.readErrorEvent(data, l.sent)
	if m == nil {
		m = mcp.Failed("", mcp.FromFault(f, ""))
	}
	if l.ch.handleMessage(m) && m.ID() != "" {
		return nil
	}
	up.warnLimited("upstream sent an error event", "error", f.Message)
	return f
}

// send posts m. Some servers return the response in the POST body. The channel receives such a
// response as if it had arrived on the stream.
func (l *sseLink) send(ctx context.Context, m *mcp.Message, header http.Header, gate httpclient.Gate) error {
	up := l.ch.up
	if m.Kind() != mcp.KindRequest {
		return up.post(ctx, l.ch.site, l.endpoint, header, m.Bytes())
	}
	res, err := l.ch.site.send(ctx, l.ch.site.newPOST(l.endpoint, header, m, gate))
	if err != nil {
		return err
	}
	if res.Status < 300 && res.Length <= 0 && !isMedia(res.Header.Get("Content-Type"), "application/json") {
		res.Body.Close() // no body worth waiting for
		return nil
	}
	b, err := openBody(ctx, up.newMeter(), res)
	if err != nil {
		return err
	}
	defer b.close()
	switch {
	case res.Status >= 300:
		return readRejection(ctx, b)
	case b.format == formatJSON:
		return l.handlePostResponse(ctx, m.ID(), b)
	default:
		_, err := b.readAll(ctx, maxRejectionBody)
		return err
	}
}

// handlePostResponse passes the messages in a POST body to the channel, with the response last.
func (l *sseLink) handlePostResponse(ctx context.Context, id mcp.ID, b *body) error {
	data, err := b.readAll(ctx, MaxMessage)
	if err != nil {
		return err
	}
	list, err := parseMessages(data)
	if err != nil {
		return err
	}
	for _, m := range list {
		if m.Kind() == mcp.KindRequest || m.Kind() == mcp.KindNotification {
			l.ch.handleMessage(m)
		}
	}
	reply, err := findResponse(list, id)
	if err == nil {
		l.ch.handleMessage(reply.WithID(id))
	}
	return err
}
