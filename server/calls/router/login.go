package router

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A request can fail because its user has no account at the upstream. The gateway then asks the user
// to open a link, by URL elicitation, and runs the request after the login. Any other client gets the
// link in the response. That response is never HTTP 401, which concerns the gateway's own token, and
// never error -32042, whose link some clients hide from the model.

const (
	loginWait  = 2 * time.Minute           // for the login, after the user has accepted
	loginInput = "io.github.mcpraft.login" // key in inputRequests
)

// loginElicitation returns the params that ask a user to open the link. It has an elicitationId in
// both eras, because Codex requires one.
func loginElicitation(alias string, login exchange.Login, id string) []byte {
	return marshal(map[string]string{
		"mode": "url", "url": login.URL, "elicitationId": id, "message": "Connect your account to use " + alias + ".",
	})
}

// accepts reports whether result is the reply of a user who agreed to open the link.
func accepts(result []byte) bool {
	action, _ := mcp.Text(mcp.Field(result, "action"))
	return action == "accept"
}

// awaitLogin asks the user to log in, at most once for each call, and reports whether the user did.
func (c *callLoop) awaitLogin(login exchange.Login) bool {
	if c.awaitReplicatedLogin(login) {
		return true
	}
	if c.askedLogin || login.URL == "" || !mcp.TakesInput(c.to.Request().Method()) || !c.client.canElicit().ElicitationURL {
		return false
	}
	c.askedLogin = true
	c.awaitsLogin.Store(true)
	ctx, sink, err := c.Await()
	id := rand.Text()
	if err != nil || !accepts(c.client.elicit(ctx, 0, loginElicitation(c.to.Server(), login, id))) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, loginWait)
	defer cancel()
	if c.r.dispatcher.AwaitLogin(ctx, c.to, c.q.Caller.Principal, login.Rejected) != nil {
		return false
	}
	c.awaitsLogin.Store(false)
	sink.Notification(mcp.Notification(mcp.ElicitationComplete, mcp.WithField(nil, mcp.Quote(id), "elicitationId")))
	return true
}

// replicatedLoginWait is how long a login on another node can take to reach this node.
const replicatedLoginWait = 500 * time.Millisecond

// awaitReplicatedLogin reports whether this node learns of a new login in time for a retry with request
// state. Another node may have started the call with that login a moment ago. It waits once for each request.
func (c *callLoop) awaitReplicatedLogin(login exchange.Login) bool {
	if c.askedLogin || c.waitedForLog {
		return false
	}
	if _, continued := mcp.RequestState(c.to.Request().Params()); !continued {
		return false
	}
	c.waitedForLog = true
	ctx, cancel := context.WithTimeout(c.ctx, replicatedLoginWait)
	defer cancel()
	return c.r.dispatcher.AwaitLogin(ctx, c.to, c.q.Caller.Principal, login.Rejected) == nil
}

// respondWithoutLogin responds to a modern request that failed with the login error err.
func (c *modernCall) respondWithoutLogin(err error) exchange.Answer {
	login, _ := exchange.LoginOf(err)
	m, can := c.to.Request(), c.canElicit()
	answer := traceToolError(c.q, c.r.withoutLogin(c.q, c.to, err))
	_, continued := mcp.RequestState(m.Params()) // a retry would lose the input that the upstream asked for
	if login.URL != "" && can.ElicitationURL && mcp.InputResponse(c.m.Params(), loginInput) == nil && !continued && !c.to.Started() && mcp.TakesInput(m.Method()) {
		ask := mcp.InputRequest{Key: loginInput, Method: mcp.ElicitationCreate, Params: loginElicitation(c.to.Server(), login, rand.Text())}
		answer = mcp.Answer(m.ID(), mcp.InputRequired([]mcp.InputRequest{ask}, ""))
		c.reportNotSent(err)
	}
	return exchange.Answer{Message: c.r.forModern(c.q, m, c.r.listedProfile(c.to.Server(), err), can, answer)}
}

// withoutLogin responds in place of the upstream to a request that failed with the login error err.
// Lists come from the catalog.
func (r *Router) withoutLogin(q *exchange.Request, to *dispatch.Target, err error) *mcp.Message {
	m := to.Request()
	kind, field, isList := catalog.ListOf(m.Method())
	_, continued := mcp.RequestState(m.Params())
	switch {
	case m.Method() == mcp.ToolsCall && (continued || to.Started()):
		return noInput(m, "cannot continue the call, and the tool may have partly run; check its effect before you repeat it: %s", loginText(err))
	case m.Method() == mcp.ToolsCall:
		return mcp.Answer(m.ID(), mcp.ToolError(loginText(err)))
	case m.Method() == mcp.SetLevel, m.Method() == mcp.ResourcesUnsub:
		return mcp.Answer(m.ID(), nil) // the session stores the change
	case !isList:
		return mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))
	}
	var items [][]byte
	if listed, ok := (single{r, to.Server(), q}).visibleView(r.now()).Slice(to.Server()); ok {
		for _, item := range listed.Items(kind) {
			items = append(items, relaxed(r.dispatcher.Schemas(), item, "", item.Effective.JSON))
		}
	}
	return mcp.Answer(m.ID(), encodeList(field, false, items, ""))
}

// loginText returns the text of a login error for a model.
func loginText(err error) string { return fault.As(err).Message + "; " + fault.As(err).Hint }

// profileOrListed is like profile, but describes the upstream from the catalog until the caller has
// logged in.
func (r *Router) profileOrListed(ctx context.Context, alias string, caller upstream.Caller) (*profile, error) {
	p, err := r.profile(ctx, alias, caller)
	if _, ok := exchange.LoginOf(err); ok {
		return r.listedProfile(alias, err), nil
	}
	return p, err
}

// listedProfile returns an upstream's profile according to the catalog. If the upstream has not been
// listed, there are no tools to call, so the instructions carry the text of the login error err.
func (r *Router) listedProfile(alias string, err error) *profile {
	p := &profile{version: r.listedVersion(alias), serverInfo: marshal(map[string]string{"name": alias, "version": "0"}), personal: true}
	capabilities, instructions := []byte(`{"tools":{"listChanged":true}}`), loginText(err)
	if listed, ok := r.catalog.Now().All.Slice(alias); ok && listed.Capabilities != nil {
		capabilities, instructions = mcp.WithoutField(listed.Capabilities, "experimental"), listed.Instructions
		if listed.ServerInfo != nil {
			p.serverInfo = listed.ServerInfo
		}
	}
	p.initialize = mcp.WithField(mcp.WithField(nil, capabilities, "capabilities"), p.serverInfo, "serverInfo")
	if instructions != "" {
		p.initialize = mcp.WithField(p.initialize, mcp.Quote(instructions), "instructions")
	}
	return p
}
