package router

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
)

// A session survives the loss of its GET stream, and many clients never open another. Such a client receives the
// changes that it may have missed before the response to its next tool call.

const (
	// streamCheckWait limits the wait for the other nodes. A stream at a silent node counts as lost.
	streamCheckWait = 100 * time.Millisecond

	maxCaughtUpBytes = 8 << 20 // a session that is evicted is notified again
)

// catchUp sends the missed changes of l on s, which is about to carry response.
func (r *Router) catchUp(ctx context.Context, q *exchange.Request, e endpoint, l *session.Live, s exchange.Stream, response *mcp.Message) {
	if q.JSONOnly || q.Connection != nil || !r.sessions.MayHaveListened(l) {
		return
	}
	if limit := adaptationOf(q).maxEvent; limit != 0 && response.Size() > limit/4 { // escapes can triple the size
		return
	}
	id := l.Record.ID
	known, _ := r.caughtUp.Get(id)
	lists, newest := r.changes.since(e, l, known)
	notices := append(lists.notices(), r.noticesAfterGap(e, interestsOf(l, e.joined()))...)
	if len(notices) > 0 && !r.sessions.IsListening(ctx, l, streamCheckWait) {
		j, client := r.table.authorizer(), &subscription{e: e, joined: e.joined()}
		for _, n := range notices {
			if j.allows(client, n) && s.Send(sse.Event{Data: n.message.Bytes()}) != nil {
				return
			}
		}
	}
	if newest != known {
		r.caughtUp.Replace(id, newest, len(id))
	}
}

// noticesAfterGap returns a notice for each of the subscriptions, because nobody has watched their resources.
func (r *Router) noticesAfterGap(e endpoint, subscriptions []interest) (notices []*notice) {
	for _, i := range subscriptions {
		if happened := i.eventAfterGap(e.visibleView(r.now())); happened != 0 {
			notices = append(notices, (&change{server: i.server, subject: resource(i.uri), event: happened}).in(r.now()).notice(e.joined()))
		}
	}
	return notices
}
