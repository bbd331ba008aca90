package upstreams

import (
	"context"
	"net/url"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// loginTarget authorizes a change to the caller's connection at an upstream, and returns its target.
// Every user who is allowed to use a personal upstream can connect to it, and the owner of a connection
// can always remove it.
func (h *Handlers) loginTarget(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, alias string, catalog bool) (*useraccount.Target, error) {
	if err := operation.RejectOptions(o, true, true, "a login cannot be repeated"); err != nil {
		return nil, err
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	policy, err := c.Access.Current(ctx)
	if err != nil {
		return nil, err
	}
	c.Rights = policy.Of(&c.Caller)
	allowed, err := dispatch.CanUse(policy, view, &c.Caller, alias)
	if err != nil {
		return nil, err
	}
	t, err := useraccount.TargetOf(view, alias, c.Caller.Principal)
	if err == nil && !allowed && c.Route.Op.Op == adminapi.OpLogout {
		allowed, err = t.IsOwned(view)
	}
	switch {
	case fault.Of(err) == fault.NotFound, !allowed && (c.MCPOnly || !c.CanSeeServer(alias)):
		return nil, dispatch.NoServer(alias)
	case err != nil:
		return nil, err
	case t.Credential.Login.Personal && c.Caller.Delegated:
		return nil, fault.New(fault.Forbidden, "permission denied: %s", useraccount.ErrDelegated(alias).Message).WithHint("%s", useraccount.ErrDelegated(alias).Hint)
	case t.Credential.Login.Personal && !catalog:
		return t, nil
	case c.MCPOnly:
		return nil, fault.New(fault.Forbidden, "permission denied: only an administrator can change the account that all users of %s depend on", alias).
			WithHint("ask an administrator of this gateway")
	}
	t.Catalog = catalog
	return t, checkReplacesCredential(c, view, t.Credential.Name)
}

// checkReplacesCredential requires the permissions that replacing a credential would.
func checkReplacesCredential(c *operation.Call, view *fsm.View, name string) error {
	put := adminapi.OpPutCredential.String()
	if err := c.CheckAllowed(put, operation.CredentialNamed(name)); err != nil || c.IsAdmin() {
		return err
	}
	d := &objects.Delegate{Call: c, View: view, Backing: c.Rights.Backing(c.Act(put, operation.CredentialNamed(name)))}
	return checkCredentialUsers(d, name)
}

func (h *Handlers) beginUpstreamLogin(ctx context.Context, c *operation.Call, r *adminapi.BeginLoginRequest) (result adminapi.LoginAttempt, info adminapi.Info, err error) {
	t, err := h.loginTarget(ctx, c, r.WriteOptions, r.Alias, r.Catalog)
	if err != nil {
		return result, info, err
	}
	if result.Mode = loginMode(&t.Credential); result.Mode == adminapi.LoginKey {
		result.Basic = t.Credential.Basic
		return result, info, nil
	}
	if result.Mode == adminapi.LoginExchange { // no browser is needed
		err = h.Connections.UseSignIn(ctx, t, c.Proposer(&info))
		return result, info, err
	}
	to, err := h.loginDestination(&r.LoginOptions)
	if err != nil {
		return result, info, err
	}
	var attempt *useraccount.Attempt
	if result.URL, attempt, err = h.Connections.Begin(ctx, t, to); err == nil {
		result.Attempt, err = h.Connections.SealAttempt(attempt)
	}
	return result, info, err
}

// loginDestination returns where the browser ends after an OAuth login.
func (h *Handlers) loginDestination(o *adminapi.LoginOptions) (to useraccount.Destination, err error) {
	switch {
	case o.Port == 0 && o.Console == "":
		return to, fault.InvalidField("port", "must be the loopback port at which the browser ends")
	case o.Console == "":
		return useraccount.Destination{Port: o.Port}, nil
	case o.Port != 0:
		return to, fault.InvalidField("console", "must not be combined with port")
	}
	members, err := h.Membership.Known()
	if err != nil {
		return to, err
	}
	var addrs []string
	for _, m := range members {
		addrs = append(addrs, m.AdminAddr)
	}
	to.Console, err = useraccount.ConsoleURL(o.Console, addrs)
	return to, err
}

func loginMode(c *record.Credential) string {
	switch {
	case c.Kind == record.CredentialKey:
		return adminapi.LoginKey
	case c.Kind == record.CredentialExchange:
		return adminapi.LoginExchange
	case c.Login.Personal:
		return adminapi.LoginPersonal
	}
	return adminapi.LoginShared
}

func (h *Handlers) connect(ctx context.Context, c *operation.Call, r *adminapi.ConnectRequest) (result adminapi.Connection, info adminapi.Info, err error) {
	if (r.Attempt == "") == (r.Key == "") {
		return result, info, fault.New(fault.Invalid, "invalid request: must have either attempt and response, or key")
	}
	attempt := &useraccount.Attempt{Catalog: r.Catalog}
	if r.Attempt != "" {
		if attempt, err = h.Connections.OpenAttempt(r.Attempt); err != nil {
			return result, info, err
		}
	}
	t, err := h.loginTarget(ctx, c, r.WriteOptions, r.Alias, attempt.Catalog)
	if err != nil {
		return result, info, err
	}
	if r.Key != "" {
		err = h.Connections.SaveKey(ctx, t, r.Key, c.Proposer(&info))
	} else {
		response, _ := url.ParseQuery(r.Response) // Finish reports what is missing
		err = h.Connections.Finish(ctx, t, attempt, response, c.Proposer(&info))
	}
	if err != nil {
		return result, info, err
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		return result, info, err
	}
	defer view.Close()
	if t, err = useraccount.TargetOf(view, r.Alias, t.User); err != nil {
		return result, info, err
	}
	stored, err := t.Connection(view)
	return ConnectionOf(t, &stored), info, err
}

func (h *Handlers) logout(ctx context.Context, c *operation.Call, r *adminapi.LogoutRequest) (result adminapi.RemovedConnections, info adminapi.Info, err error) {
	t, err := h.loginTarget(ctx, c, r.WriteOptions, r.Alias, false)
	if err != nil {
		return result, info, err
	}
	removal, err := h.Connections.Logout(ctx, t, c.Proposer(&info))
	return RemovedOf(removal), info, err
}
