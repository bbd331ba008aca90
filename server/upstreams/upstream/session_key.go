package upstream

import (
	"context"
	"crypto/sha256"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Session modes of an upstream record.
const (
	modeShared       = record.ModeShared
	modePerPrincipal = record.ModePerPrincipal
	modePerSession   = record.ModePerSession
	modePerCall      = record.ModePerCall
)

// A sessionKey identifies the callers that share an upstream session. Capabilities declared in
// initialize apply to the whole session, so callers with different capabilities share a session only
// under oneSession.
type sessionKey struct {
	mode         string
	principal    record.Principal // for per_principal; for a process, also for per_session
	holder       record.Holder    // of principal, for per_principal
	session      string           // gateway session ID, for per_session
	capabilities [32]byte         // unused for per_session, which has one client
	modern       bool             // for TCP and WebSocket, where each era has separate connections
	slot         uint32           // index of a shared stdio process; otherwise Caller.isolationID
	login        uint64           // for a process that holds a personal API key
	home         bool             // the process serves all clients of its user
	replica      replicaID        // see perReplica
	process      string           // the ID of the client's own process
}

// keyFor returns the key of the session that c uses. ok is false if each call gets its own session.
// If the record sets no mode and the upstream supports sessions, each caller gets its own session:
// two chats must not share a browser. A modern caller has no session, so it is keyed by its
// principal.
func (up *upstream) keyFor(c *Caller) (k sessionKey, ok bool) {
	if up.processes {
		return up.childKey(c), true
	}
	if up.inClients {
		return clientKey(c), true
	}
	up.observeSession(c.Attachment)
	mode := up.rec.SessionMode
	if mode == "" {
		switch {
		case up.agentCore: // each session is a microVM
			mode = modePerPrincipal
		case up.stateless():
			mode = modeShared
		default:
			mode = modePerSession
		}
	}
	if mode == modePerSession && c.Session == "" || mode == modeShared && up.perUser() {
		mode = modePerPrincipal
	}
	switch mode {
	case modePerCall:
		return sessionKey{}, false
	case modePerSession:
		return sessionKey{mode: mode, session: c.Session}, true
	case modePerPrincipal:
		return sessionKey{mode: mode, principal: c.Principal, holder: c.holder, capabilities: capabilitiesDigest(SharedCapabilities(c.Capabilities)), slot: c.isolationID, modern: c.Modern && up.piped()}, true
	default:
		e := up.era.Load()
		modern := c.Modern && up.piped() && (!up.oneSession() || e == nil || e.modern)
		return sessionKey{mode: modeShared, capabilities: capabilitiesDigest(up.declaredFor(c)), slot: c.isolationID, modern: modern}, true
	}
}

// sharedWith reports whether c shares its upstream session with callers that must be isolated from
// each other. No caller receives that session's requests outside calls.
func (up *upstream) sharedWith(c *Caller) bool {
	k, _ := up.keyFor(c)
	return k.mode == modeShared
}

// StayInSession makes all copies of c continue in a local session after one of them has had to use it.
// An upstream knows a task only in the session that created it.
func (c *Caller) StayInSession() { c.local = new(atomic.Bool) }

// FollowTask marks the requests of c as being about an existing task. If the task's common session is
// temporarily unavailable, they fail with a retryable error instead of using a local session.
func (c *Caller) FollowTask() { c.followsTask = true }

// localSession is the result of commonSession if the cluster cannot provide a session.
func (c *Caller) localSession(k sessionKey) (*Caller, sessionKey, error) {
	if c.local != nil {
		c.local.Store(true)
	}
	return c, k, nil
}

// resolveSession returns the caller and the key of the session that c, whose key is k, uses on every node.
func (up *upstream) resolveSession(ctx context.Context, c *Caller, k sessionKey) (*Caller, sessionKey, error) {
	k, err := up.withReplica(ctx, c, k)
	if err != nil {
		return nil, k, err
	}
	stands, k, err := up.commonSession(ctx, c, k)
	if err != nil {
		return nil, k, err
	}
	up.observeSession(stands.Attachment)
	return stands, k, up.locateSession(ctx, stands.Attachment)
}

// commonSession returns the caller and key that represent all users of k's session across the
// cluster. It returns c and k if the session is local to this node, as when the upstream assigns no
// session IDs or the session is a connection: no other node could continue it. An error affects
// only this caller, and others continue to use the common session.
func (up *upstream) commonSession(ctx context.Context, c *Caller, k sessionKey) (*Caller, sessionKey, error) {
	fromGateway := c.Session == "" && !c.Modern // the gateway's own request
	switch {
	case up.stdio(), k.exclusive(), k.slot != 0, fromGateway && !up.oneSession():
		return c, k, nil
	case up.stateless(), up.connectionBased(), c.local != nil && c.local.Load():
		return c, k, nil
	}
	declared := up.commonCapabilities(ctx, c, k)
	session, held, err := up.ups.sessions.Common(ctx, c.Principal, k.principal, k.holder, up.rec.Alias, k.groupCapabilities(declared))
	switch {
	case err == nil && session == "":
		return c, k, nil
	case err == nil:
	case ctx.Err() != nil:
		return nil, sessionKey{}, context.Cause(ctx)
	case deniedToCaller(err):
		return nil, sessionKey{}, err
	case fault.Of(err) == fault.Overloaded: // affects only the capabilities that this caller declares
		return c.localSession(k)
	case c.followsTask:
		return nil, sessionKey{}, fault.New(fault.Unavailable, "cannot read the session that has the task: %v", err)
	default:
		up.warnLimited("cannot share an upstream session with other nodes", "error", err)
		return c.localSession(k)
	}
	stands := &Caller{Principal: c.Principal, Session: session, Attachment: held, Capabilities: declared, LogLevel: c.LogLevel, Request: c.Request, holder: c.holder, replica: c.replica}
	return stands, sessionKey{mode: modePerSession, session: session, replica: k.replica}, nil
}

// deniedToCaller reports whether a common session was denied because of the caller, rather than a
// temporary cluster problem.
func deniedToCaller(err error) bool {
	switch fault.Of(err) {
	case fault.Invalid, fault.TooLarge, fault.Quota, fault.Forbidden:
		return true
	}
	return false
}

// SharedCapabilities returns the capabilities to declare in a shared session. It retains only those
// with a fixed meaning. There are 48 possible results, so a client cannot force unlimited sessions
// or connections by varying its capabilities.
func SharedCapabilities(capabilities []byte) []byte {
	c := mcp.ParseClientCapabilities(capabilities)
	declared := []byte("{}")
	set := func(wanted bool, value string, path ...string) {
		if wanted {
			declared = mcp.WithField(declared, []byte(value), path...)
		}
	}
	set(c.Roots, "{}", "roots")
	set(c.Sampling, "{}", "sampling")
	set(c.SamplingTools, "{}", "sampling", "tools")
	set(c.ElicitationForm, "{}", "elicitation", "form")
	set(c.ElicitationURL, "{}", "elicitation", "url")
	set(c.Extensions[mcp.ExtensionUI] != nil, `{"mimeTypes":["text/html;profile=mcp-app"]}`, "extensions", mcp.ExtensionUI)
	return declared
}

func capabilitiesDigest(capabilities []byte) [32]byte {
	if len(capabilities) == 0 {
		return [32]byte{}
	}
	return sha256.Sum256(capabilities)
}

// exclusive reports whether the upstream session of k belongs to a single gateway session.
func (k sessionKey) exclusive() bool { return k.mode == modePerSession }

// belongsTo reports whether the upstream session of k belongs only to c.
func (k sessionKey) belongsTo(c *Caller) bool { return k.exclusive() && k.session == c.Session }
