package stdiobridge

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// maxSubscriptions limits the subscriptions that are stored for restoring a session.
const maxSubscriptions = 1024

// legacy holds the client's session and the state needed to reopen it.
type legacy struct {
	wire  *httpWire
	once  sync.Once     // starts the GET stream
	opens chan struct{} // capacity 1; full while a session opens, for which a mutex would stop virtual time

	mu         sync.Mutex
	hello      []byte // params of initialize; nil until the client initializes
	session    string
	version    string // negotiated
	generation int    // incremented for each new session
	changes    []string
	subscribed map[string][]byte // params of resources/subscribe, by URI
	level      []byte            // params of logging/setLevel; nil if none
}

func (l *legacy) header(m *mcp.Message) (http.Header, int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := make(http.Header)
	if m != nil && m.Method() == mcp.Initialize {
		return h, l.generation
	}
	if l.session != "" {
		h.Set(mcp.HeaderSession, l.session)
	}
	if l.version != "" {
		h.Set(mcp.HeaderVersion, l.version)
	}
	return h, l.generation
}

func (l *legacy) resumes() bool { return true }

// repair reopens the session if the gateway no longer has it.
func (l *legacy) repair(_ context.Context, m *mcp.Message, refusal *mcpclient.Refusal, state int) (bool, error) {
	l.mu.Lock()
	had := l.session != ""
	l.mu.Unlock()
	if refusal.Status != http.StatusNotFound || !had || m != nil && m.Method() == mcp.Initialize {
		return false, nil
	}
	return true, l.renew(l.wire.ctx, state) // the cancellation of m must not leave the session half restored
}

// forward sends a client request and records any state that a new session would need.
func (l *legacy) forward(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if m.Method() == mcp.Initialize {
		l.opens <- struct{}{}
		defer func() { <-l.opens }()
		l.end(ctx) // the client may be initializing again
		return l.open(ctx, m)
	}
	answer, err := l.wire.forward(ctx, m, l, l.wire.deliver)
	if err == nil && answer.Err() == nil {
		l.remember(m)
	}
	return answer, err
}

func (l *legacy) remember(m *mcp.Message) {
	uri, _ := mcp.Text(mcp.Field(m.Params(), "uri"))
	l.mu.Lock()
	defer l.mu.Unlock()
	switch m.Method() {
	case mcp.SetLevel:
		l.level = m.Params()
	case mcp.ResourcesUnsub:
		delete(l.subscribed, uri)
	case mcp.ResourcesSub:
		if l.subscribed == nil {
			l.subscribed = make(map[string][]byte)
		}
		if len(l.subscribed) < maxSubscriptions {
			l.subscribed[uri] = m.Params()
		}
	}
}

// open creates a session. l.opens must be held.
func (l *legacy) open(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	s := l.wire.addresses.sending()
	for {
		header, _ := l.header(m)
		resp, err := s.send(ctx, http.MethodPost, header, m.Bytes())
		var answer *mcp.Message
		if err == nil {
			session := resp.Header.Get(mcp.HeaderSession)
			if answer, err = l.wire.follow(ctx, l, m, resp, l.wire.deliver); err == nil {
				l.adopt(m, answer, session)
				return answer, nil
			}
		}
		if !isOutcomeUnknown(err) || !s.pause(ctx) { // safe to retry: an orphaned session expires
			return nil, orEnded(ctx, err)
		}
	}
}

// adopt makes session the current session, unless initialize failed.
func (l *legacy) adopt(m, answer *mcp.Message, session string) {
	if answer.Err() != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hello, l.session = m.Params(), session
	l.version, _ = mcp.Text(mcp.Field(answer.Result(), "protocolVersion"))
	l.generation++
	l.changes = nil
	for _, c := range []struct{ capability, notification string }{
		{"tools", mcp.ToolsListChanged}, {"resources", mcp.ResourcesListChanged}, {"prompts", mcp.PromptsListChanged},
	} {
		if string(mcp.Field(answer.Result(), "capabilities", c.capability, "listChanged")) == "true" {
			l.changes = append(l.changes, c.notification)
		}
	}
}

// renew reopens the session with the client's original parameters and subscriptions, unless it has
// already been reopened since generation state.
func (l *legacy) renew(ctx context.Context, state int) error {
	l.opens <- struct{}{}
	defer func() { <-l.opens }()
	l.mu.Lock()
	done, hello, version := l.generation != state, l.hello, l.version
	l.mu.Unlock()
	if done {
		return nil
	}
	l.wire.log.Info("session lost; opening a new session")
	answer, err := l.open(ctx, mcp.Request(mcp.TextID("mcpraft-initialize"), mcp.Initialize, hello))
	if err != nil {
		return err
	}
	if e := answer.Err(); e != nil {
		return e
	}
	if now, _ := mcp.Text(mcp.Field(answer.Result(), "protocolVersion")); now != version {
		return fault.New(fault.Unsupported, "the session was lost, and the cluster now uses protocol version %s instead of %s", now, version).
			WithHint("restart the MCP client")
	}
	l.restore(ctx)
	return nil
}

// restore replays the client's state to a new session and notifies the client of changes that it
// may have missed.
func (l *legacy) restore(ctx context.Context) {
	l.mu.Lock()
	subscribed, level, changes := maps.Clone(l.subscribed), l.level, slices.Clone(l.changes)
	l.mu.Unlock()
	_ = l.send(ctx, mcp.Notification(mcp.Initialized, nil)) // a rejection would also hit the requests that follow
	if level != nil {
		l.sendInternalRequest(ctx, mcp.SetLevel, level)
	}
	for _, params := range subscribed {
		l.sendInternalRequest(ctx, mcp.ResourcesSub, params)
	}
	for _, method := range changes {
		l.wire.deliver(mcp.Notification(method, nil))
	}
	for uri := range subscribed {
		params := mcp.WithField([]byte("{}"), mcp.Quote(uri), "uri")
		l.wire.deliver(mcp.Notification(mcp.ResourceUpdated, params))
	}
}

// sendInternalRequest sends a request on the bridge's own behalf and discards the result.
func (l *legacy) sendInternalRequest(ctx context.Context, method string, params []byte) {
	m := mcp.Request(mcp.TextID("mcpraft-restore"), method, params)
	header, _ := l.header(m)
	resp, err := l.wire.addresses.sending().send(ctx, http.MethodPost, header, m.Bytes())
	if err == nil {
		var answer *mcp.Message
		if answer, err = l.wire.follow(ctx, l, m, resp, l.wire.deliver); err == nil && answer.Err() != nil {
			err = answer.Err()
		}
	}
	if err != nil {
		l.wire.log.Warn("cannot restore the previous session's state in the new session", "method", method, "err", err)
	}
}

// post sends a client message that expects no response.
func (l *legacy) post(ctx context.Context, m *mcp.Message) {
	l.mu.Lock()
	opened, state := l.hello != nil, l.generation
	l.mu.Unlock()
	if !opened {
		return // the modern era has no such messages
	}
	refusal := l.send(ctx, m)
	if refusal != nil && m.Kind() == mcp.KindNotification {
		if mended, err := l.repair(ctx, m, refusal, state); mended && err == nil && m.Method() != mcp.Initialized {
			_ = l.send(ctx, m) // a notification, so no response is expected
		}
	}
	if m.Method() == mcp.Initialized {
		l.once.Do(func() { l.wire.group.Go(func() { l.listen(ctx) }) })
	}
}

// send posts a message that expects no response. It logs any failure and returns the rejection, if
// a node rejected the message.
func (l *legacy) send(ctx context.Context, m *mcp.Message) *mcpclient.Refusal {
	header, _ := l.header(m)
	resp, err := l.wire.addresses.sending().send(ctx, http.MethodPost, header, m.Bytes())
	if err == nil {
		resp.Body.Close()
		return nil
	}
	l.wire.log.Warn("a client message was rejected", "kind", m.Kind(), "method", m.Method(), "err", err)
	return rejectionOf(err)
}

// listen forwards the session's GET stream to the client until ctx is done or the gateway reports
// that it offers no such stream. A suspended session gets the same HTTP status with a different
// error kind, so listen keeps retrying.
func (l *legacy) listen(ctx context.Context) {
	r := &responseReader{wire: l.wire, each: l.wire.deliver}
	of, delay := 0, firstWait
	for {
		header, state := l.header(nil)
		if state != of {
			r.event, of = "", state
		}
		if r.event != "" {
			header.Set(mcp.HeaderLastEventID, r.event)
		}
		resp, err := l.wire.addresses.sending().send(ctx, http.MethodGet, header, nil)
		if err == nil {
			delay = firstWait
			_, _ = r.read(ctx, resp)
		} else if refusal := rejectionOf(err); refusal != nil {
			if refusal.Fault.Kind == fault.MethodNotAllowed && r.event == "" {
				return
			}
			r.event, delay = "", min(2*delay, longestWait)
			if _, err := l.repair(ctx, nil, refusal, state); err != nil {
				l.wire.log.Warn("cannot reopen the session", "err", err)
			}
		}
		if wait.Sleep(ctx, max(r.retry, delay)) != nil {
			return
		}
	}
}

// end ends the session. Failures are ignored, because the session will expire.
func (l *legacy) end(ctx context.Context) {
	l.mu.Lock()
	session, version := l.session, l.version
	l.session, l.version, l.subscribed, l.level = "", "", nil, nil
	l.mu.Unlock()
	if session == "" {
		return
	}
	endpoint, err := l.wire.addresses.at(ctx)
	if err != nil {
		return
	}
	header := make(http.Header)
	header.Set(mcp.HeaderSession, session)
	if version != "" {
		header.Set(mcp.HeaderVersion, version)
	}
	if resp, err := endpoint.Send(ctx, http.MethodDelete, header, nil); err == nil {
		resp.Body.Close()
	}
}
