package upstream

import (
	"bytes"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A session that holds the state of a client or a user is at one replica, which its Attachment names.
// Every other session exists once per replica, and its key names the replica.

// stateless reports whether callers can share sessions because the server has no state for them. During
// a rollout, that can be true of only some versions or replicas.
func (up *upstream) stateless() bool { return up.noSessions.Load() && !up.hadSessions.Load() }

// markStateful records that the server has assigned a session ID.
func (up *upstream) markStateful() {
	if !up.hadSessions.Load() {
		up.hadSessions.Store(true)
	}
}

// markStateless records that a site has opened a session without an ID.
func (up *upstream) markStateless(at *site) {
	up.noSessions.Store(true)
	if at.replica != nil {
		at.replica.noSessions.Store(true)
	}
}

// observeSession calls markStateful if a has a session ID, which another node may have received.
func (up *upstream) observeSession(a *record.Attachment) {
	if a != nil && len(a.Session) > 0 {
		up.markStateful()
	}
}

// detectCommonSession looks for a session of c's user at a replica that this node has not used. The
// lookup reads storage, so it stops when all working replicas are known to be stateless.
func (up *upstream) detectCommonSession(ctx context.Context, c *Caller) {
	if up.balancer == nil || !up.stateless() || !c.Modern && up.rec.SessionMode != modePerPrincipal {
		return
	}
	unknown := func(m member) bool { return !m.replica.noSessions.Load() && !m.failing() }
	if slices.ContainsFunc(up.balancer.current.Load().members, unknown) {
		up.observeSession(up.ups.sessions.FindCommon(ctx, c.Principal, c.holder, up.rec.Alias, SharedCapabilities(c.Capabilities)))
	}
}

// perReplica reports whether each replica has a separate session for the key k of c.
func (up *upstream) perReplica(c *Caller, k sessionKey) bool {
	return k.mode == modeShared || c.Principal == record.Catalog || up.stateless() && (!k.exclusive() || c.replica != 0)
}

// withReplica adds a replica to k if k needs one.
func (up *upstream) withReplica(ctx context.Context, c *Caller, k sessionKey) (sessionKey, error) {
	if up.balancer == nil || !up.perReplica(c, k) {
		return k, nil
	}
	m, err := up.balancer.choose(ctx, c, !up.stateless())
	if err != nil {
		return k, err
	}
	if k.replica = m.replica.id; c.Principal == record.Catalog && !up.oneSession() {
		k.principal = c.Principal // see sessionsByReplica
	}
	return k, nil
}

// at returns a caller whose requests go only to the given replica, or c if id is 0.
func (c *Caller) at(id replicaID) *Caller {
	if id == 0 {
		return c
	}
	bound := *c
	bound.replica = id
	return &bound
}

// groupCapabilities returns the capabilities under which the cluster stores the common session of k.
func (k sessionKey) groupCapabilities(declared []byte) []byte {
	if k.replica == 0 {
		return declared
	}
	return mcp.WithField(declared, mcp.Quote(k.replica.String()), "experimental", MetaReplica, "id")
}

// locateSession prepares attachedSite for a, which can be nil.
func (up *upstream) locateSession(ctx context.Context, a *record.Attachment) (err error) {
	switch {
	case up.balancer == nil || a == nil || len(a.Session) == 0:
	case a.Replica == 0:
		_, err = up.balancer.choose(ctx, nil, false) // waits for the first lookup
	default:
		_, err = up.balancer.locate(ctx, replicaID(a.Replica))
	}
	return err
}

// attachedSite returns the site that has the session a, or nil if this node knows no such address or replica.
// Another server must not receive the session ID, which can name another user's session there.
func (up *upstream) attachedSite(a *record.Attachment) *site {
	switch {
	case up.balancer == nil && a.Address.IsZero():
		return up.sites.byIndex(a.Site)
	case up.balancer == nil:
		return up.sites.find(func(s *site) bool { return s.address == a.Address })
	}
	members := up.balancer.current.Load().members
	i := slices.IndexFunc(members, func(m member) bool {
		if a.Address.IsZero() {
			return m.replica.id == replicaID(a.Replica) || a.Replica == 0 && m.position == int(a.Site)
		}
		predatesBalancing := a.Replica == 0 || m.replica.urlID == replicaID(a.Replica)
		return m.address == a.Address && (predatesBalancing || m.replica.id == replicaID(a.Replica))
	})
	if i < 0 {
		return nil
	}
	return up.ownSite(&members[i])
}

// canStayAtReplica implements canStayAtSite. A session with state leaves only a replica that is removed,
// or is failing while another is healthy.
func (st *sessionState) canStayAtReplica(k sessionKey) bool {
	set := st.site.up.balancer.current.Load()
	switch {
	case st.site.replica.isRemoved():
		return false
	case k.replica != 0:
		return true
	case st.site.failing():
		return !set.hasHealthy()
	case st.id != "" || st.channel != nil:
		return true
	}
	m := set.find(st.site.replica.id)
	return m != nil && m.accepts()
}

// attachmentOfCall returns the state of the session in which c's call was sent. For a common session,
// only that session's own record has the protocol version and the site.
func (up *upstream) attachmentOfCall(ctx context.Context, c *Caller, k sessionKey) *record.Attachment {
	k, _ = up.withReplica(ctx, c, k) // only the most likely replica
	replicas := []replicaID{k.replica}
	if up.balancer != nil && up.perReplica(c, k) {
		for _, s := range up.allSites() {
			replicas = append(replicas, s.replicaID())
		}
	}
	for _, k.replica = range replicas {
		if stands, _, err := up.commonSession(ctx, c, k); err == nil && stands.Attachment != nil && bytes.Equal(stands.Attachment.Session, c.Attachment.Session) {
			return stands.Attachment
		}
	}
	return c.Attachment
}
