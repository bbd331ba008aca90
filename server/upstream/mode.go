package upstream

import (
	"context"
	"crypto/sha256"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// Session modes of a record.
const (
	modeShared       = record.ModeShared
	modePerPrincipal = record.ModePerPrincipal
	modePerSession   = record.ModePerSession
	modePerCall      = record.ModePerCall

	transportSSE = record.TransportSSE
)

// A key says who shares an upstream session. What is declared at initialize
// holds for the whole session, so callers of different capabilities never share
// one.
type key struct {
	mode         string
	principal    record.Principal // per_principal; of a process also per_session
	session      string           // per_session: the gateway's
	capabilities [32]byte         // but for per_session, which has one client
	modern       bool             // over TCP and WebSocket, where each era has connections of its own
	slot         uint32           // shared, stdio: which of the children; else Caller.apart
}

// keyFor is the key of the session that c uses; ok is false if each call gets its
// own. Without a mode in the record, callers have a session to themselves as
// long as the upstream has sessions at all: two chats must not share a browser.
// A caller of the modern era has no session, so its principal stands for it.
func (up *upstream) keyFor(c *Caller) (k key, ok bool) {
	if up.stdio() {
		return up.childKey(c), true
	}
	mode := up.rec.SessionMode
	if mode == "" {
		mode = modePerSession
		if up.noSessions.Load() {
			mode = modeShared
		}
	}
	if mode == modePerSession && c.Session == "" {
		mode = modePerPrincipal
	}
	switch mode {
	case modePerCall:
		return key{}, false
	case modePerSession:
		return key{mode: mode, session: c.Session}, true
	case modePerPrincipal:
		return key{mode: mode, principal: c.Principal, capabilities: profile(forSeveral(c.Capabilities)), slot: c.apart, modern: c.Modern && up.piped()}, true
	default:
		return key{mode: modeShared, capabilities: profile(forSeveral(c.Capabilities)), slot: c.apart, modern: c.Modern && up.piped()}, true
	}
}

// sharedWith reports whether c is in one upstream session with others who must not hear
// each other: what that session asks outside calls belongs to nobody.
func (up *upstream) sharedWith(c *Caller) bool {
	k, _ := up.keyFor(c)
	return k.mode == modeShared
}

// unsharedFor is how long this node goes on alone when the cluster gives no common
// session, so that not every call waits for it.
const unsharedFor = 10 * time.Second

// common gives the caller that stands for all who share k's session in the cluster,
// and its key; c and k themselves if this node has that session for itself: where an
// upstream gives no ids, or a session is a connection, no other node could go on with
// it. An error is the caller's own, and costs nobody else the common session.
func (up *upstream) common(ctx context.Context, c *Caller, k key) (*Caller, key, error) {
	nobodys := c.Session == "" && !c.Modern // the gateway's own look at the upstream
	switch {
	case up.stdio(), k.own(), k.slot != 0, nobodys:
		return c, k, nil
	case up.noSessions.Load(), up.dialled(), time.Now().Unix() < up.unshared.Load():
		return c, k, nil
	}
	declared := forSeveral(c.Capabilities)
	session, held, err := up.ups.o.Sessions.Common(ctx, c.Principal, k.principal, up.rec.Alias, declared)
	switch {
	case err == nil && session == "":
		return c, k, nil
	case err == nil:
	case ctx.Err() != nil:
		return nil, key{}, context.Cause(ctx)
	case callersOwn(err):
		return nil, key{}, err
	case fault.Of(err) == fault.Overloaded: // for what this caller declares; others have theirs
		return c, k, nil
	default:
		up.log.WarnContext(ctx, "an upstream session is not shared with other nodes", "error", err)
		up.unshared.Store(time.Now().Add(unsharedFor).Unix())
		return c, k, nil
	}
	stands := &Caller{Principal: c.Principal, Session: session, Attachment: held, Capabilities: declared, LogLevel: c.LogLevel}
	return stands, key{mode: modePerSession, session: session}, nil
}

// callersOwn reports whether a common session was refused for what its caller has sent
// or done, and not because the cluster cannot give one now.
func callersOwn(err error) bool {
	switch fault.Of(err) {
	case fault.Invalid, fault.TooLarge, fault.Quota, fault.Forbidden:
		return true
	}
	return false
}

// forSeveral is what is declared where callers share a session: of what a client says
// only what has a fixed meaning. There are 48 such declarations, so that nobody can have
// ever more sessions opened, or connections, by declaring ever new things.
func forSeveral(capabilities []byte) []byte {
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

func profile(capabilities []byte) [32]byte {
	if len(capabilities) == 0 {
		return [32]byte{}
	}
	return sha256.Sum256(capabilities)
}

// own reports whether the session of that key belongs to one session of the
// gateway.
func (k key) own() bool { return k.mode == modePerSession }

// of reports whether the session of that key is c's alone.
func (k key) of(c *Caller) bool { return k.own() && k.session == c.Session }
