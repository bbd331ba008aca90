package session

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A modern client has no session. If its call has to outlive the request, the call is detached into
// its principal's shared session. Each later request of the client resumes the call's stream, at any
// node.

// maxRetainedDetached limits the finished calls of a shared session. The limit is higher than
// maxRetained, because a client always fetches the response of a detached call afterward.
const maxRetainedDetached = 4096

// Detach opens a call in the session that Common returns for a holder's callers. It returns the
// session, and the event ID at which the call's stream starts. The errors are those of Common and
// OpenCall.
func (s *Sessions) Detach(ctx context.Context, principal record.Principal, holder record.Holder, alias string, capabilities []byte, request mcp.ID) (_ *Call, _ *Live, start string, err error) {
	l, err := s.sharedSession(ctx, principal, principal, holder, alias, capabilities)
	if err != nil {
		return nil, nil, "", err
	}
	var first firstEvent
	c, err := s.OpenCall(ctx, l, request, &first, CallOptions{Tool: true}) // its reader calls mcp.FromToolError
	if err != nil {
		return nil, nil, "", err
	}
	c.streamTimer.Stop()
	c.openNow()
	return c, l, first.id, nil
}

// A firstEvent is a transport that disconnects after the priming event.
type firstEvent struct{ id string }

func (f *firstEvent) Send(e sse.Event) error {
	if f.id != "" {
		return errGone
	}
	f.id = e.ID
	return nil
}

// ResumeDetached is like Listen, for the stream of a detached call. It also works while this node
// drains, because a modern client does not reconnect.
func (s *Sessions) ResumeDetached(ctx context.Context, l *Live, to exchange.Stream, o ListenOptions) error {
	t, ok := parseToken(s.keys, l.Record.ID, o.LastEventID)
	if !ok || t.kind != tokenEvent {
		return errFinished
	}
	return s.resume(ctx, l, &t, to, o)
}

func (c *Call) detached() bool { return c.live.Record.Transport == transportShared }

// makeRoom drops the oldest finished calls of a shared session, so that it can retain the response m,
// which can be nil, and still has room for requests.
func (s *Sessions) makeRoom(session string, m *mcp.Message) {
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h, size := sh.hubs[session], 0
	if m != nil {
		size = len(m.Bytes())
	}
	for h != nil && len(h.finished) > 0 && (len(h.finished) >= maxRetainedDetached || h.ringBytes.Load()+int64(size) > maxSessionBytes*7/8) {
		h.drop(h.finished[0])
		h.finished = h.finished[1:]
	}
}
