package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

// routeRetryDelay is the delay before retrying an operation that did not run because its process is
// moving or its node has failed.
const routeRetryDelay = 100 * time.Millisecond

func (up *upstream) failoverTimeout() time.Duration {
	return cmp.Or(milliseconds(up.settings().FailoverTimeout), DefaultFailover)
}

// route runs an operation on the node that holds the caller's process or connection. It calls local
// if that is this node, and otherwise calls forward to send the operation in one hop. It retries
// within the upstream's failover timeout after a misrouted attempt. d is nil unless the operation is a call.
func route[T any](ctx context.Context, up *upstream, c *Caller, d *delivery, local func(up *upstream, k sessionKey) (T, error), forward func(up *upstream, claim record.Claim) (T, error)) (T, error) {
	var none T
	var last error
	var lastNode string
	var reclaimed bool
	var full []string // nodes without memory for the process
	if err := up.awaitReturn(ctx, c); err != nil {
		return none, up.recordOutcome(err)
	}
	for until := time.Now().Add(up.failoverTimeout()); ; {
		k, _ := up.keyFor(c)
		waiting, cancel := context.WithDeadline(ctx, until)
		claim, err := up.ups.hosting.claims.Find(waiting, up.claimName(k), up.rec.Command, up.maxChildren(), full...)
		freed := fault.Of(err) == fault.Overloaded && fault.As(err).Details["upstream"] != "" && up.ups.forwarder.reclaimProcess(waiting, up.rec.Alias)
		if cancel(); freed {
			continue
		}
		if kind := fault.Of(err); kind == fault.Overloaded || kind == fault.Quota {
			up.countFullProcessPool(c, kind)
		}
		if err != nil {
			return none, up.routingError(ctx, k, err, last)
		}
		var done T
		tried := time.Now()
		if claim.Node == up.ups.hosting.self {
			done, err = local(up, k)
		} else {
			if claim.Node != lastNode { // a span holds only a few events
				trace.Of(ctx).Event(up.forwardEvent(), trace.Node, claim.Node)
			}
			lastNode = claim.Node
			done, err = forward(up, claim)
		}
		if err != nil && ctx.Err() != nil && up.processes {
			err = cmp.Or(up.startTimeoutError(ctx, claim), err)
		}
		if d != nil && !d.maySend() {
			return done, err
		}
		if node := fullNode(err); slices.Contains(full, node) {
			up.countFullProcessPool(c, fault.Of(err))
			return done, err
		} else if node != "" {
			full = append(full, node)
			continue
		}
		if d != nil && !reclaimed && isFullPool(err) {
			if reclaimed = up.ups.forwarder.reclaim(ctx, d.slot.at(up.rec.Alias)); reclaimed {
				until = until.Add(time.Since(tried))
				continue
			}
		}
		if !misrouted(err) {
			return done, err
		}
		if last == nil {
			trace.Of(ctx).Event("did not get to the server, and is tried again", trace.ErrorType, fault.Of(err).String())
		}
		last = err
		justLeft := time.Since(tried) > routeRetryDelay // the time was spent waiting for a process that has only now left
		if fault.Of(err) == fault.Fenced && (justLeft || up.awaitsTransfer(k)) {
			until = time.Now().Add(up.failoverTimeout())
		}
		if time.Until(until) < routeRetryDelay || wait.Sleep(ctx, routeRetryDelay) != nil {
			return none, up.routingError(ctx, k, err, last)
		}
		if up, err = up.current(c); err != nil {
			if errors.Is(err, errRetired) && c.Rechecker != nil { // lets the caller decide on the new server
				err = cmp.Or(c.Rechecker.Recheck(ctx), err)
			}
			return none, err
		}
	}
}

// countFullProcessPool records that c got no process. The kind Quota means that c has half of them.
func (up *upstream) countFullProcessPool(c *Caller, kind fault.Kind) {
	var largest capacity.User
	if up.limiter.rejected.Add(1); kind == fault.Quota {
		largest = capacity.User(c.Principal)
	}
	up.ups.config.Capacity.ReportFull(capacity.Processes, upstreamLabel(up.rec.Alias), largest)
}

func (up *upstream) forwardEvent() string {
	if up.processes {
		return "goes to the node that runs the program"
	}
	return "goes to the node that holds the connection"
}

// current returns the upstream for the latest record.
func (up *upstream) current(c *Caller) (*upstream, error) {
	if up.ctx.Err() == nil {
		return up, nil
	}
	now, err := up.ups.findFor(up.rec.Alias, c)
	if err == nil && !now.needsHolder() {
		return nil, errRetired
	}
	return now, err
}

// isFullPool reports whether the node that holds an upstream, which can be this node, has rejected a call for lack of a slot.
func isFullPool(err error) bool {
	f := fault.As(err)
	return f != nil && f.Kind == fault.Overloaded && f.Details["upstream"] != "" && f.Details[mcp.DetailUpstreamStatus] == ""
}

// misrouted reports whether err means that an operation reached the wrong node or no node.
func misrouted(err error) bool {
	f, ok := errors.AsType[*fault.Error](err)
	if !ok {
		return false
	}
	return f.Kind == fault.Fenced && f.Details[detailClaim] != "" || f.Kind == fault.Unreachable && f.Details[peerproto.DetailNode] != ""
}

// routingError returns the error for an operation that no node ran.
func (up *upstream) routingError(ctx context.Context, k sessionKey, err, last error) error {
	if ctx.Err() != nil {
		return up.recordOutcome(context.Cause(ctx))
	}
	bySandbox := fault.As(err).Details[record.DetailSandbox] != ""
	if kind := fault.Of(err); last != nil && !bySandbox && kind != fault.Overloaded && kind != fault.Quota && kind != fault.Unsupported {
		err = last
	}
	if node, kind := up.filesNode(k.childSlot()), fault.Of(err); node != "" && (misrouted(err) || kind == fault.Timeout || kind == fault.Unavailable) {
		return up.recordOutcome(up.filesUnavailable(k.childSlot(), err))
	}
	if misrouted(err) || fault.Of(err) == fault.Timeout {
		f := fault.New(fault.Unavailable, "the process of upstream %q did not restart on any node within %v", up.rec.Alias, up.failoverTimeout()).
			WithDetail(callcause.Detail, callcause.ProcessExited).
			WithHint("to see its last output, run: mcpraft upstreams logs %s; to make calls wait longer, set --failover-timeout", up.rec.Alias).WithDetail("upstream", up.rec.Alias).After(time.Second)
		if !up.processes {
			f.Message = fmt.Sprintf("no node that holds the connections to upstream %q could be reached within %v", up.rec.Alias, up.failoverTimeout())
			f.Hint = "to see which nodes are unavailable, run: mcpraft status"
		}
		f.Cause = err
		err = f
	}
	return up.recordOutcome(err)
}

// checkHeld returns an error if this node does not hold the claim for k.
func (up *upstream) checkHeld(k sessionKey) error {
	name, ok := up.claimName(k), false
	if up.processes {
		_, ok = up.ups.hosting.claims.Held(name)
	} else {
		ok = up.holdsConnections()
	}
	if !ok {
		return errNotHeld(name)
	}
	return nil
}

func (up *upstream) openRouted(ctx context.Context, c *Caller) (Opened, error) {
	if result := up.listed(c, mcp.Initialize); result != nil {
		version, _ := mcp.Text(mcp.Field(result, "protocolVersion"))
		return Opened{Initialize: result, Version: mcp.Version(version)}, nil
	}
	return route(ctx, up, c, nil, func(up *upstream, k sessionKey) (Opened, error) { return up.openHeld(ctx, k, c) },
		func(up *upstream, claim record.Claim) (Opened, error) {
			return up.ups.forwarder.open(ctx, up, claim, c)
		})
}

func (up *upstream) openHeld(ctx context.Context, k sessionKey, c *Caller) (Opened, error) {
	if err := up.checkHeld(k); err != nil {
		return Opened{}, err
	}
	if up.processes {
		if err := up.awaitChild(ctx, k, c, mcp.Request("", mcp.Initialize, nil), nil); err != nil {
			return Opened{}, up.recordOutcome(err)
		}
	}
	return up.openLocal(ctx, c)
}

func (up *upstream) callRouted(ctx context.Context, d *delivery) (*mcp.Message, error) {
	if reply := up.respondWithoutProcess(d, func() bool { return up.isUnclaimed(up.childKey(&d.caller)) }); reply != nil {
		return reply, nil
	}
	return route(ctx, up, &d.caller, d, func(up *upstream, k sessionKey) (*mcp.Message, error) { return up.callHeld(ctx, k, d) },
		func(up *upstream, claim record.Claim) (*mcp.Message, error) {
			return up.ups.forwarder.call(ctx, up, claim.Node, d)
		})
}

// callHeld delivers d to the process or connection for k, after the process has started.
func (up *upstream) callHeld(ctx context.Context, k sessionKey, d *delivery) (*mcp.Message, error) {
	if err := up.checkHeld(k); err != nil {
		return nil, err
	}
	if reply := up.respondWithoutProcess(d, func() bool { return !up.hasProcess(k) }); reply != nil {
		return reply, nil
	}
	if up.processes {
		if err := up.awaitChild(ctx, k, &d.caller, d.message, d.sink); err != nil {
			reply, err := rejectionToResponse(err, d.message.ID())
			return reply, up.recordOutcome(err)
		}
	}
	return up.callLocal(ctx, d)
}

// A noRequestsSink wraps the sink of a caller that shares a process. It rejects server-to-client
// requests, which cannot be attributed to a caller.
type noRequestsSink struct {
	Sink
	up *upstream
}

func (s noRequestsSink) Ask(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
	return mcp.Failed(m.ID(), s.up.noClientError(m)), nil
}

func (up *upstream) notifyRouted(ctx context.Context, c *Caller, m *mcp.Message) error {
	if k, _ := up.keyFor(c); up.processes && (k.mode == modeShared || k.home && up.isUnclaimed(k)) {
		return nil // it would affect the other callers, or has no recipient
	}
	_, err := route(ctx, up, c, nil, func(up *upstream, k sessionKey) (struct{}, error) { return struct{}{}, up.notifyHeld(ctx, k, c, m) },
		func(up *upstream, claim record.Claim) (struct{}, error) {
			return struct{}{}, up.ups.forwarder.notify(ctx, up, claim, c, m)
		})
	return err
}

func (up *upstream) notifyHeld(ctx context.Context, k sessionKey, c *Caller, m *mcp.Message) error {
	if err := up.checkHeld(k); err != nil {
		return err
	}
	return up.recordOutcome(up.notify(ctx, c, m))
}

// endRouted stops the process or closes the connection that belongs to one session, on whichever
// node holds it. If that node is unreachable, its idle timeout cleans up later.
func (up *upstream) endRouted(ctx context.Context, c *Caller) {
	k, _ := up.keyFor(c)
	if !k.exclusive() {
		return
	}
	if up.checkHeld(k) == nil {
		up.endHeld(ctx, k, c)
		return
	}
	if err := up.ups.forwarder.end(ctx, up, k, c); err != nil {
		up.log.Debug("cannot release an ended session's upstream state; it will be released when idle", "error", err)
	}
}

// endHeld closes the connection for k, or stops its process and releases the claim.
func (up *upstream) endHeld(ctx context.Context, k sessionKey, c *Caller) {
	if !up.processes {
		up.endSession(ctx, c)
		return
	}
	up.mu.Lock()
	s := up.sessions[k]
	delete(up.sessions, k)
	up.mu.Unlock()
	if s != nil {
		s.drop()
	}
	if up.ups.children.table.Slot(up.claimName(k)).Installing() {
		return // let the installation finish first, or the next caller would start over
	}
	up.ups.children.stopAndRelease(ctx, up.claimName(k))
}

// listenRouted listens to the caller's process or connection, on any node, until the stream ends.
func (l *listener) listenRouted(ctx context.Context, up *upstream) error {
	if up.processes {
		k := up.childKey(l.caller)
		if err := l.awaitWhile(ctx, up.claimName(k), func() bool { return up.isUnclaimed(k) }); err != nil {
			return err
		}
	}
	_, err := route(ctx, up, l.caller, nil, func(up *upstream, k sessionKey) (struct{}, error) { return struct{}{}, l.listenHeld(ctx, up, k) },
		func(up *upstream, claim record.Claim) (struct{}, error) {
			return struct{}{}, up.ups.forwarder.listen(ctx, up, claim, l)
		})
	return err
}

func (l *listener) listenHeld(ctx context.Context, up *upstream, k sessionKey) error {
	if err := up.checkHeld(k); err != nil {
		return err
	}
	if up.isListing(k) {
		return l.listenForCatalog(ctx, up, k)
	}
	if err := l.awaitDemand(ctx, up, k); err != nil {
		return err
	}
	if len(l.watchedURIs()) > 0 {
		up.resourceListeners.Add(1)
		defer up.resourceListeners.Add(-1)
	}
	return l.listenLocal(ctx, up)
}
