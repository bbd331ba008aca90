package upstream

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

const (
	// openCallTimeout is how long a task keeps its channel in use after its latest poll. It is also the
	// default of Config.InputTimeout.
	openCallTimeout = 15 * time.Minute

	// maxOpenCalls limits the calls that keep one channel in use. More calls can continue while it exists.
	maxOpenCalls = 1024
)

// openCalls tracks the calls that are between two requests at a process or connection of this node. Such a
// call counts as running, so a planned change waits for it, up to the timeout of the drain.
type openCalls struct {
	mu       sync.Mutex // never held while blocking
	channels map[uint64]*channelCalls
}

// channelCalls holds the open calls of one channel, until the channel ends.
type channelCalls struct {
	path  path
	calls map[string]*time.Timer // by receipt.Instance.Call
}

// pathTo returns a path over the channel with the given ID, even if that channel receives no new calls.
func (o *openCalls) pathTo(id uint64) (*path, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := o.channels[id]
	if at == nil || at.path.channel().ended() {
		return nil, errChannelEnded
	}
	at.path.session.acquire()
	return new(at.path), nil
}

// update records whether the call of c stays open after reply. c must still be using its channel.
func (o *openCalls) update(c *call, reply *mcp.Message) {
	if c.delivery == nil || reply == nil {
		return
	}
	switch in := &c.delivery.receipt.Instance; {
	case in.Channel == 0, c.method == mcp.TasksUpdate:
	case reply.NeedsInput():
		o.add(c.path, in.Call, cmp.Or(c.up.ups.config.InputTimeout, openCallTimeout))
	case taskContinues(c.message, reply):
		o.add(c.path, in.Call, openCallTimeout)
	case c.delivery.bound():
		o.remove(in.Channel, in.Call)
	}
}

// taskContinues reports whether a task needs another request after the response to m.
func taskContinues(m, reply *mcp.Message) bool {
	switch {
	case reply.Kind() != mcp.KindResult:
		return false
	case m.Method() == mcp.TasksGet: // a legacy task has its result only in tasks/result
		status, _ := mcp.Text(mcp.Field(reply.Result(), "status"))
		return status != "cancelled" && mcp.Field(reply.Result(), "result") == nil && mcp.Field(reply.Result(), "error") == nil
	}
	return announcesTask(m, reply)
}

func (o *openCalls) add(p *path, call string, timeout time.Duration) {
	ch := p.channel()
	o.mu.Lock()
	defer o.mu.Unlock()
	if ch.ended() || p.up.ups.stopped() {
		return
	}
	at := o.channels[ch.id]
	if at == nil {
		at = &channelCalls{path{up: p.up, session: p.session, state: p.state}, make(map[string]*time.Timer)}
		o.channels[ch.id] = at
	}
	if timer := at.calls[call]; timer != nil {
		timer.Reset(timeout)
	} else if l := ch.childLink(); len(at.calls) < maxOpenCalls && (l == nil || l.child.Continue()) {
		p.session.acquire()
		at.calls[call] = time.AfterFunc(timeout, func() { o.remove(ch.id, call) })
	}
}

// Abandon ends the open call at an instance, on any node. If that fails, the call expires.
func (u *Upstreams) Abandon(ctx context.Context, in *receipt.Instance) {
	if in.Channel == 0 || in.Node == u.hosting.self {
		u.openCalls.remove(in.Channel, in.Call)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	_, _ = peerproto.OpEnd.Call(ctx, u.forwarder.endpoint, in.Node, &peerproto.Operation{Caller: peerproto.Caller{Instance: in}})
}

func (o *openCalls) remove(channel uint64, call string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if at := o.channels[channel]; at != nil && at.calls[call] != nil {
		at.end(call)
	}
}

func (at *channelCalls) end(call string) {
	at.calls[call].Stop()
	delete(at.calls, call)
	if l := at.path.channel().childLink(); l != nil {
		l.child.Exit()
	}
	at.path.session.release()
}

// endAll ends the open calls of the channels that match.
func (o *openCalls) endAll(matches func(*channel) bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, at := range o.channels {
		if matches(at.path.channel()) {
			delete(o.channels, id)
			for call := range at.calls {
				at.end(call)
			}
		}
	}
}

// count returns the number of open calls at an upstream.
func (o *openCalls) count(alias string) (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, at := range o.channels {
		if at.path.up.rec.Alias == alias {
			n += len(at.calls)
		}
	}
	return n
}
