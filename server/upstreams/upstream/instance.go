package upstream

import (
	"context"
	"errors"
	"fmt"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// A call can span several requests: the polls of its task, or rounds of input. Another instance of the server
// would start the tool again, or know another user's task under the same ID. The receipt of the first request
// therefore names its instance, and a request with Caller.Instance goes to that instance or fails.

var (
	errInstanceLost = errors.New("the server instance that began the call is no longer in use")
	errSessionEnded = fmt.Errorf("%w: its session has ended", errInstanceLost)
	errChannelEnded = fmt.Errorf("%w: its process or connection has ended", errInstanceLost)
	errReplicaHeld  = fmt.Errorf("%w: a pin holds that replica", errInstanceLost)
)

// bound reports whether d continues a call at a known instance.
func (d *delivery) bound() bool { return d.caller.Instance != nil }

// onChannel reports whether c continues a call at a process or connection.
func (c *Caller) onChannel() bool { return c.Instance != nil && c.Instance.Channel != 0 }

// instance returns the instance to which c is sent.
func (c *call) instance() receipt.Instance {
	p, in := c.path, receipt.Instance{Address: c.site.address, Replica: uint64(c.site.id)}
	switch ch := p.channel(); {
	case p.singleCall, c.rest.Request != nil: // only the site outlives the request
	case ch != nil:
		in.Node, in.Claim = c.up.ups.hosting.self, c.up.connectionsClaim
		if in.Channel, in.Call = ch.id, string(c.id); c.caller.onChannel() {
			in.Call = c.caller.Instance.Call
		}
		if l := ch.childLink(); l != nil {
			in.Claim = l.child.Slot.Name
		}
	case p.state != nil:
		in.Version, in.Session = string(p.version()), p.state.id
	default:
		in.Version = string(p.version())
	}
	if in.Session == "" && in.Channel == 0 {
		in.Identity = c.up.identityID
	}
	return in
}

// callInstance delivers a bound request from a node that can reach its instance.
func (up *upstream) callInstance(ctx context.Context, d *delivery) (*mcp.Message, error) {
	to, nodes := d.caller.Instance, &up.ups.hosting
	switch {
	case !to.In(&up.settings().Upstream):
		return nil, d.instanceError(up.rec.Alias, errors.New("its address was changed"))
	case to.Identity != 0 && to.Identity != up.identityID && concernsTask(d.message):
		return nil, d.instanceError(up.rec.Alias, errors.New("its credential was changed"))
	case to.Channel == 0 && to.Version == "" && up.needsHolder(): // each request has a new connection
		return up.callRouted(ctx, d)
	case to.Channel == 0 || to.Node == nodes.self:
		return up.callLocal(ctx, d)
	}
	reply, err := up.ups.forwarder.call(ctx, up, to.Node, d)
	if misrouted(err) {
		claim, unknown := nodes.claims.Known(to.Claim)
		if fault.Of(err) == fault.Fenced || fault.Of(unknown) == fault.NotFound || unknown == nil && claim.Node != to.Node {
			return nil, d.instanceError(up.rec.Alias, errChannelEnded)
		}
	}
	return reply, err
}

// pathFor returns the path for the next attempt of d. On success, the caller must call release.
func (up *upstream) pathFor(ctx context.Context, d *delivery) (*path, error) {
	if d.pending != nil {
		return d.pending.path, nil
	}
	c, to := &d.caller, d.caller.Instance
	if to == nil {
		return up.acquirePath(ctx, c, true)
	}
	c.replica = replicaID(to.Replica)
	switch version := mcp.Version(to.Version); {
	case c.NewCall && !concernsTask(d.message) && up.balancer.holds(c.replica):
		return nil, errReplicaHeld
	case up.inClients && c.Request != nil && !up.ups.clientProcesses.has(up.processKey(c), to.Channel):
		return nil, errChannelEnded
	case to.Channel != 0:
		return up.ups.openCalls.pathTo(to.Channel)
	case version == "":
		return up.acquirePath(ctx, c, true)
	case version.Modern():
		return up.directPath(ctx, c, &era{modern: true, version: version})
	}
	return up.pathToSession(ctx, c)
}

// pathToSession returns a path in the HTTP session that c.Instance names. It prefers the caller's current
// session, which has the cookies and the GET stream.
func (up *upstream) pathToSession(ctx context.Context, c *Caller) (*path, error) {
	at, err := up.siteFor(ctx, c)
	if err != nil {
		return nil, err
	}
	current := *c
	if up.balancer == nil {
		current.replica = 0 // a new session belongs at the active site
	}
	switch p, err := up.acquirePath(ctx, &current, true); {
	case fault.Of(err) == fault.Unavailable:
		return nil, err
	case err != nil:
	case p.state != nil && p.channel() == nil && p.state.id == c.Instance.Session && p.site().id == at.id:
		return p, nil
	default:
		p.release(ctx)
	}
	former := newSession(up, sessionKey{mode: modePerCall})
	former.acquire()
	return &path{up: up, session: former, state: &sessionState{site: at.forSession(), version: mcp.Version(c.Instance.Version), id: c.Instance.Session}}, nil
}

func cannotContinue(alias string, reason error) error {
	return fault.New(fault.OutcomeUnknown, "cannot continue the call to upstream %q: %v; the tool may have partly run", alias, reason).
		WithDetail(callcause.Detail, callcause.Unavailable).WithDetail("upstream", alias).
		WithReason(fault.ReasonMayHaveRun).
		WithHint(receipt.CheckEffect)
}

// concernsTask reports whether m is a request of the gateway about a task. Other methods with the same
// prefix come from clients, which must not select a replica.
func concernsTask(m *mcp.Message) bool {
	switch m.Method() {
	case mcp.TasksGet, mcp.TasksUpdate, mcp.TasksResult, mcp.TasksCancel:
		return true
	}
	return false
}

// announcesTask reports whether the result reply has a task instead of the outcome of m.
func announcesTask(m, reply *mcp.Message) bool {
	return mcp.ResultType(reply.ResultSummary()) == mcp.ResultTask || mcp.Field(m.Params(), "task") != nil && mcp.Field(reply.Result(), "content") == nil
}

// Holds reports whether the results of an instance can come from definitions that a pin has not accepted.
func (u *Upstreams) Holds(alias string, in receipt.Instance) bool {
	up := u.cached(alias)
	if up == nil || up.balancer == nil || in.IsZero() {
		return u.HoldsReplica(alias)
	}
	m := up.balancer.current.Load().find(replicaID(in.Replica))
	return m == nil || m.held
}
