package upstream

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

// Some legacy servers, including the Python SDK before 1.29, send progress notifications on the
// session's GET stream instead of the response stream of the call. This file routes those
// notifications to their calls by progress token, across nodes. The call joins the
// sessionStream, so that the stream is open.

const (
	// trialCalls is how many calls with a progress token treat a new upstream as one that sends
	// progress on the GET stream. Later calls open that stream only if they outlast fastWait.
	// It is also how many calls of a session open the stream for requests on one node.
	trialCalls = 16

	// streamOpenTimeout limits how long a call waits for the GET stream before it is sent.
	streamOpenTimeout = 500 * time.Millisecond

	// onlyStreamOpenTimeout replaces it if no listener will open the stream later.
	onlyStreamOpenTimeout = 5 * time.Second

	// slowStreamPause is how long calls stop waiting for the stream to receive requests after
	// streamOpenTimeout has expired, as it always does behind a proxy that buffers responses.
	slowStreamPause = time.Minute

	// A response can overtake progress that was sent before it on the other connection. The call
	// waits lateProgressWait for it, or lateLastProgressWait if its progress has begun and is
	// incomplete.
	lateProgressWait     = 10 * time.Millisecond
	lateLastProgressWait = 50 * time.Millisecond

	// forwardTimeout and maxForwardedBytes limit the time and the bytes of one notification that is
	// offered to other nodes.
	forwardTimeout    = 500 * time.Millisecond
	maxForwardedBytes = 64 << 10
)

// progressMode is what this node has observed about where an upstream sends progress.
type progressMode struct {
	seen     atomic.Bool  // a call has received progress, on any stream
	onGET    atomic.Bool  // progress has arrived on a GET stream
	trials   atomic.Int32 // calls that counted against trialCalls
	noStream atomic.Int64 // Unix time until which the upstream is assumed to offer no GET stream

	logsOnGET atomic.Bool  // a log message has arrived on a GET stream
	logTrials atomic.Int64 // calls that could have received one

	// The Unix times at which slowStreamPause ends, after each of the two timeouts.
	slowStream, slowOnlyStream atomic.Int64
}

// possible reports whether opening a GET stream could yield progress.
func (m *progressMode) possible() bool {
	return (m.onGET.Load() || !m.seen.Load()) && time.Now().Unix() >= m.noStream.Load()
}

// expected reports whether a call must have the GET stream open before it is sent.
func (m *progressMode) expected() bool {
	return m.possible() && (m.onGET.Load() || m.trials.Load() < trialCalls)
}

// progressRoutes holds the calls of this node that accept progress from a GET stream. The pools
// of the upstreams limit its size.
type progressRoutes struct {
	mu    sync.Mutex
	calls map[progressKey]*demux.Inbox
}

// A progressKey includes the upstream session, so that a server cannot report progress for a call
// to another server or session.
type progressKey struct {
	alias, session string
	token          mcp.ID
}

// add routes the progress for k to in until remove is called.
func (r *progressRoutes) add(k progressKey, in *demux.Inbox) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.calls == nil {
		r.calls = make(map[progressKey]*demux.Inbox)
	}
	r.calls[k] = in
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.calls, k)
	}
}

// deliver queues m for its call and reports whether that call runs on this node. It never blocks:
// a full inbox drops m.
func (r *progressRoutes) deliver(alias, session string, m *mcp.Message) bool {
	r.mu.Lock()
	in := r.calls[progressKey{alias, session, demux.ProgressToken(m)}]
	r.mu.Unlock()
	if in != nil {
		in.Put(m)
	}
	return in != nil
}

// routeProgress delivers a progress notification from the GET stream of p to its call, on any node.
func (p *path) routeProgress(ctx context.Context, m *mcp.Message) {
	u := p.up.ups
	p.up.progress.onGET.Store(true)
	if u.routes.deliver(p.up.rec.Alias, p.state.id, m) || len(m.Bytes()) > maxForwardedBytes {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	q := &peerproto.ProgressRequest{Alias: p.up.rec.Alias, Session: p.state.id, Message: m.Bytes()}
	var crew supervise.Crew
	for _, node := range u.sessions.OtherNodes() {
		crew.Go(func() {
			if a, err := peerproto.OpProgress.Call(ctx, u.forwarder.endpoint, node, q); err == nil && a.Delivered {
				cancel() // an unreachable node must not delay the next notification
			}
		})
	}
	crew.Wait()
}

func (r *forwarder) serveProgress(_ context.Context, _ peer.From, q *peerproto.ProgressRequest) (peerproto.ProgressResponse, error) {
	m, err := mcp.Parse(q.Message, mcp.FromUpstream)
	if err != nil || m.Kind() != mcp.KindNotification || m.Method() != mcp.Progress {
		return peerproto.ProgressResponse{}, err
	}
	if up := r.ups.cached(q.Alias); up != nil {
		up.progress.onGET.Store(true)
	}
	return peerproto.ProgressResponse{Delivered: r.ups.routes.deliver(q.Alias, q.Session, m)}, nil
}

// exchangeWithGET is like exchange, but also relays messages from the GET stream.
func (c *call) exchangeWithGET(ctx context.Context) (*mcp.Message, error) {
	r := &progressRelay{call: c, inbox: demux.NewInbox(), callDone: make(chan struct{}), wantsLogs: c.mayGetLogOnGET()}
	defer c.up.ups.routes.add(progressKey{c.up.rec.Alias, c.path.state.id, c.id}, r.inbox)()
	defer r.leaveStream()
	if c.conn == nil && c.needsGET() {
		r.awaitStream(ctx)
	}
	var crew supervise.Crew
	defer crew.Wait()
	defer close(r.callDone)
	crew.Go(func() { r.run(ctx) })
	return c.exchange(ctx)
}

// A progressRelay passes messages from the GET stream to one call. It has its own goroutine, so
// that a slow client does not block a stream that other calls share.
type progressRelay struct {
	call     *call
	inbox    *demux.Inbox
	callDone chan struct{}  // closed when the call has its response or has failed
	stream   *sessionStream // nil until joinStream

	wantsLogs         bool
	started, complete bool // state of the progress that was relayed
}

func (r *progressRelay) joinStream() { r.stream = r.call.up.streams.join(r.call, r.inbox) }

func (r *progressRelay) leaveStream() {
	if r.stream != nil {
		r.call.up.streams.leave(r.stream, r.inbox)
	}
}

func (r *progressRelay) run(ctx context.Context) {
	slow := time.NewTimer(fastWait)
	defer slow.Stop()
	for {
		select {
		case <-r.inbox.Ready():
			r.relay(ctx)
		case <-slow.C:
			if r.stream == nil && r.call.progressToken != nil && r.call.up.progress.possible() {
				r.joinStream()
			}
		case <-r.callDone:
			r.awaitLate(ctx)
			return
		}
	}
}

// awaitLate relays the progress and logs that the response has overtaken.
func (r *progressRelay) awaitLate(ctx context.Context) {
	r.relay(ctx)
	if mode := &r.call.up.progress; r.wantsLogs && (mode.logsOnGET.Load() || mode.logTrials.Add(1) <= trialCalls) {
		_ = wait.Sleep(ctx, lateProgressWait) // an error only shortens the wait
		r.relay(ctx)
	}
	if r.call.progressToken == nil || r.stream == nil && !r.started || !r.call.up.progress.possible() {
		return
	}
	for answered := time.Now(); !r.complete; r.relay(ctx) {
		delay := lateProgressWait
		if r.started {
			delay = lateLastProgressWait
		}
		if delay -= time.Since(answered); delay <= 0 {
			return
		}
		if wait.SleepOr(ctx, delay, r.inbox.Ready()) != nil {
			return
		}
	}
}

func (r *progressRelay) relay(ctx context.Context) {
	r.inbox.Drain(func(m *mcp.Message) {
		if m.Method() == mcp.Progress {
			r.started, r.complete = true, reachedTotal(m)
		}
		r.call.handleMessage(ctx, m)
	})
}

// reachedTotal reports whether a progress notification has a total and has reached it.
func reachedTotal(m *mcp.Message) bool {
	progress, _ := strconv.ParseFloat(string(mcp.Field(m.Params(), "progress")), 64)
	total, err := strconv.ParseFloat(string(mcp.Field(m.Params(), "total")), 64)
	return err == nil && progress >= total
}
