package upstream

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A client process is a stdio server that a client runs itself. The client attaches it through a connection,
// and names it in each request (docs/format/client-process.md). Only requests of the same user with the same
// ID reach the process. The node never stops it, and repeats the handshake whenever it has lost its session.

// A processKey identifies a client process.
type processKey struct {
	alias string
	user  record.Principal
	id    string
}

func (up *upstream) processKey(c *Caller) processKey {
	return processKey{up.rec.Alias, c.Principal, c.process}
}

// clientKey returns the key of the session of c at its own process.
func clientKey(c *Caller) sessionKey {
	if c.Modern {
		return sessionKey{mode: modePerPrincipal, principal: c.Principal, process: c.process, modern: true}
	}
	return sessionKey{mode: modePerSession, session: c.Session, principal: c.Principal, process: c.process}
}

// clientProcesses holds the attached processes of a node. The frontend limits their number.
type clientProcesses struct {
	mu    sync.Mutex
	links map[processKey]*pipeLink
	added chan struct{} // closed by the next add; nil if no caller waits

	watch func(*exchange.Request) (received func([]byte), ended func()) // can be nil
}

// WatchClientProcesses makes Attach call watch for each connection. received gets each message of the process
// and must not block. Call WatchClientProcesses before the first Attach.
func (u *Upstreams) WatchClientProcesses(watch func(*exchange.Request) (received func(message []byte), ended func())) {
	u.clientProcesses.watch = watch
}

// add registers l. It replaces a link whose end the node has not noticed yet.
func (t *clientProcesses) add(k processKey, l *pipeLink) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.links[k]; old != nil {
		old.stop(nil)
	} else if t.links == nil {
		t.links = make(map[processKey]*pipeLink)
	}
	if t.links[k] = l; t.added != nil {
		close(t.added)
		t.added = nil
	}
}

func (t *clientProcesses) remove(k processKey, l *pipeLink) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.links[k] == l {
		delete(t.links, k)
	}
}

// has reports whether k is attached through the channel with the given ID.
func (t *clientProcesses) has(k processKey, channel uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.links[k] != nil && t.links[k].ch.id == channel
}

// await returns the channel of k, or nil if ctx ends before k is attached.
func (t *clientProcesses) await(ctx context.Context, k processKey) *channel {
	for {
		t.mu.Lock()
		if t.added == nil {
			t.added = make(chan struct{})
		}
		l, added := t.links[k], t.added
		t.mu.Unlock()
		if l != nil && l.ctx.Err() == nil && !l.ch.ended() {
			return l.ch
		}
		select {
		case <-added:
		case <-ctx.Done():
			return nil
		}
	}
}

func (t *clientProcesses) disconnect() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.links {
		l.stop(nil)
	}
}

// Attach makes the process that q names available to the requests of the same user, until ctx or the
// connection ends. It calls accept to open the connection, unless it returns an error first. listChanged is
// called when the process reports a change to a list, and must not block.
func (u *Upstreams) Attach(ctx context.Context, q *exchange.Request, accept func(pipe.Limits) (pipe.Wire, error), listChanged func()) error {
	c := &Caller{Principal: q.Caller.Principal, Request: q}
	up, err := u.findFor(q.Alias, c)
	if err != nil {
		return err
	}
	l := newPipeLink(up.sites.all[0], false)
	defer context.AfterFunc(ctx, func() { l.stop(nil) })()
	l.ch.stop = func() {} // the connection outlives sessions and changes to the record
	l.ch.startupTimeout, l.ch.listChanged = up.startupTimeout(false), listChanged
	l.ch.mux.ServeOneClient()
	wire, err := accept(l.limits())
	if err != nil {
		l.stop(nil)
		return err
	}
	deliver := l.deliver
	if watch := u.clientProcesses.watch; watch != nil {
		received, ended := watch(q)
		defer ended()
		deliver = func(block [][]byte) {
			for _, message := range block {
				received(message)
			}
			l.deliver(block)
		}
	}
	l.pipe = pipe.Start(wire, pipe.Options{Limits: l.limits(), Deliver: deliver})
	close(l.opened)
	l.ch.site.pipes.Add(1)
	u.clientProcesses.add(up.processKey(c), l)
	defer u.clientProcesses.remove(up.processKey(c), l)
	ended := make(chan struct{})
	if !u.spawn(func() { defer close(ended); l.run() }) {
		l.stop(nil)
		l.run()
		return nil
	}
	<-ended
	return nil
}

// handshakeClientProcess opens a session with the process of c, in the era of c. The client and its server
// already work together, so nothing is translated. A client that probes for the modern era receives the
// server's own rejection.
func (up *upstream) handshakeClientProcess(ctx context.Context, c *Caller) (*sessionState, error) {
	alias := up.rec.Alias
	if c.process == "" {
		return nil, fault.New(fault.Conflict, "upstream %q runs in its clients, and this request names no process", alias).
			WithDetail(callcause.Detail, callcause.Unavailable).WithDetail("upstream", alias).
			WithHint("use the entry that mcpraft setup has written, and restart a client that was running then; to run the server in the node instead: mcpraft setup --share %s", alias)
	}
	waiting, cancel := context.WithTimeout(ctx, up.failoverTimeout())
	defer cancel()
	ch := up.ups.clientProcesses.await(waiting, up.processKey(c))
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case ch == nil:
		return nil, fault.New(fault.Unreachable, "the client's process of upstream %q is not attached to this node", alias).
			WithDetail(callcause.Detail, callcause.Unavailable).WithDetail("upstream", alias).
			WithHint("see the server's log in the client, and restart the client").After(time.Second)
	}
	open := up.initialize
	if c.Modern {
		open = up.discoverAsClient
	}
	st, err := open(ctx, c, up.sites.all[0], ch)
	if r, ok := errors.AsType[*rejection](err); ok && r.failure != nil {
		own := fault.New(fault.Unsupported, "upstream %q rejected the handshake", alias).WithDetail(callcause.Detail, callcause.RPCError)
		own.Cause = r.failure.Err()
		return nil, own
	}
	return st, err
}

// discoverAsClient is like discover, but sends the client's own capabilities and information.
func (up *upstream) discoverAsClient(ctx context.Context, c *Caller, at *site, ch *channel) (*sessionState, error) {
	p := &path{up: up, state: &sessionState{site: at, version: mcp.ModernVersions()[0], channel: ch}}
	_, reply, err := p.sendHandshake(ctx, c, mcp.Request(mcp.NumberID(0), mcp.Discover, up.ups.withClusterName(nil)), ch.startupTimeout)
	if err != nil {
		return nil, err
	}
	if reply.Kind() == mcp.KindFailure {
		return nil, &rejection{status: http.StatusOK, failure: reply}
	}
	e := eraFromDiscover(reply.Result())
	if !e.modern {
		return nil, &rejection{status: http.StatusOK, failure: mcp.Failed(reply.ID(), mcp.NoMethod(mcp.Discover))}
	}
	return &sessionState{site: at, version: e.version, initializeResult: e.initializeResult(up.rec.Alias), discover: e.discover, channel: ch}, nil
}

func errNotInClients(alias string) error {
	return fault.New(fault.Conflict, "upstream %q does not run in its clients, but this client has started a process for it", alias).
		WithDetail(callcause.Detail, callcause.Unavailable).WithDetail("upstream", alias).
		WithHint("run mcpraft setup, and restart the client")
}
