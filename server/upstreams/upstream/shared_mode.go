package upstream

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// oneSession reports whether listings, probes and all clients use the same session. Some servers accept
// no second session.
func (up *upstream) oneSession() bool {
	return up.rec.SessionMode == modeShared && !up.processes && !up.perUser()
}

// allCapabilities is the largest result of SharedCapabilities.
var allCapabilities = SharedCapabilities([]byte(
	`{"roots":{},"sampling":{"tools":{}},"elicitation":{"form":{},"url":{}},"extensions":{"` + mcp.ExtensionUI + `":{}}}`))

// declaredFor returns the capabilities of a session that c shares.
func (up *upstream) declaredFor(c *Caller) []byte {
	if up.oneSession() {
		return allCapabilities
	}
	return SharedCapabilities(c.Capabilities)
}

// commonCapabilities is declaredFor for a common session. Earlier releases stored a session for each set of
// capabilities. Its clients stay in it until it ends, because it has their state and tasks.
func (up *upstream) commonCapabilities(ctx context.Context, c *Caller, k sessionKey) []byte {
	if up.oneSession() && c.Principal != record.Catalog {
		own := SharedCapabilities(c.Capabilities)
		if up.ups.sessions.FindCommon(ctx, k.principal, k.holder, up.rec.Alias, k.groupCapabilities(own)) != nil {
			return own
		}
	}
	return up.declaredFor(c)
}

// shareLocally passes st, which has no ID for other nodes, to the local session that later callers use.
func (s *session) shareLocally(c *Caller, st *sessionState) {
	k, _ := s.up.keyFor(c)
	k.replica = s.key.replica
	local := s.up.acquireSession(k)
	defer local.release()
	if local.openState(nil) == nil {
		local.install(st)
	}
}

var errSecondSession = errors.New("initialize was rejected")

// secondSessionFault returns the error for a rejection of initialize that refers to an existing session,
// or nil. The fix is part of the message, because the status and the catalog retain only messages.
func (up *upstream) secondSessionFault(r *rejection) error {
	if r.rejectsAll() || !containsAny(letters(r.lowerMessage()), "alreadyinitiali", "alreadybeeninitiali", "alreadyconnected", "onlyonesession", "onlyoneclient", "singlesession", "sessionalready") {
		return nil
	}
	fix := "run mcpraft upstreams set " + up.rec.Alias + " --session-mode shared"
	if up.rec.SessionMode == modeShared {
		fix = "disconnect its other clients"
	}
	return fault.New(fault.Unreachable, "cannot open a session at upstream %q: it accepts only one session; %s, and then restart the server: %w", up.rec.Alias, fix, errSecondSession).
		WithDetail(callcause.Detail, callcause.BadResponse).WithDetail("upstream", up.rec.Alias)
}
