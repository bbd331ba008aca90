package roles

import (
	"context"
	"net"
	"net/url"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// me returns the caller's identity and permissions, so that console pages can hide what the caller
// cannot use.
func (h *Handlers) me(ctx context.Context, c *operation.Call, r *adminapi.MeRequest) (adminapi.Me, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return adminapi.Me{}, info, err
	}
	meta := view.Meta()
	view.Close()
	policy := c.Access.Now()
	me := adminapi.Me{
		Subject: callerNamed(&c.Caller), Name: c.Caller.Principal.Subject, Expires: adminapi.TimeOf(c.Caller.Expires), Roles: []string{},
		Mode: policy.Settings.Mode.String(), Node: h.Node, Cluster: meta.ClusterName, Version: h.Observer.Status().Version, May: []string{},
		Traces: h.Tracer.Enabled(), MCPURL: h.mcpURL(c), SignIn: h.SignInURL != "",
	}
	for _, h := range policy.Held(&c.Caller) {
		if !slices.Contains(me.Roles, h.Role) {
			me.Roles = append(me.Roles, h.Role)
		}
	}
	rights := policy.Of(&c.Caller)
	for name, rt := range h.Operations {
		if h.isAdminOnly(name) && !rights.Lasting().Unrestricted() {
			continue
		}
		some := rt.Resources
		some.Prefix = some.What != record.PatternCluster && some.What != record.PatternAll
		if act := c.Act(name, some); rights.MaySome(act) != "" || rights.May(act).OK {
			me.May = append(me.May, name)
		}
	}
	slices.Sort(me.May)
	return me, info, nil
}

// mcpURL returns the URL of the aggregate endpoint. It replaces an unspecified host with the host
// that the request was sent to.
func (h *Handlers) mcpURL(c *operation.Call) string {
	u, err := url.Parse(h.PublicURL)
	if err != nil || u.Host == "" {
		return ""
	}
	if host := u.Hostname(); c.Args != nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		u.Host = net.JoinHostPort((&url.URL{Host: c.Args.R.Host}).Hostname(), u.Port())
	}
	return u.JoinPath("mcp").String()
}
