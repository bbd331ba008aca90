package roles

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// holders returns a page of the visible grants and API tokens that allow items of an upstream.
func holders(n *lookup.Resolver, policy *access.Policy, r *adminapi.AccessRequest) (page adminapi.Page[adminapi.Holder], err error) {
	if !n.Servers[r.Server] {
		return page, lookup.Unknown("server", r.Server, nil)
	}
	var list []adminapi.Holder
	add := func(subject string, g record.Grant, limit string, c exchange.Caller) {
		rights, _ := policy.OfGrant(&g) // it omits what has expired
		h := adminapi.Holder{Subject: subject, HeldRole: adminapi.HeldRoleOf(g.Held()), Scopes: g.Scopes, Expires: adminapi.TimeAt(g.Expires)}
		for _, use := range usesOf(n, rights, r.Server) {
			h.Uses = append(h.Uses, use+limit)
		}
		if h.Uses == nil {
			return
		}
		if n.Call.CanSeeRole(g.Role) {
			h.When = policy.When(g.Role)
		}
		if c.Principal.Subject != "" && n.Bind(&c) == nil {
			b := policy.Blocked(&c)
			h.Blocked = b != nil && n.Call.CanSeeRule(operation.SubjectNamed(b.Subject))
		}
		list = append(list, h)
	}
	_, grants, _ := policy.Rules()
	for _, g := range slices.DeleteFunc(grants, func(g record.Grant) bool { return !n.Call.CanSee(operation.RoleNamed(g.Role)) }) {
		for _, part := range g.Parts() {
			add(g.Subject, part, "", userNamed(n, g.Subject))
		}
	}
	_, err = n.Tokens(func(t *record.Token) bool {
		name, limit := operation.TokenNamed(t.Name), ""
		if t.Limited {
			limit = ", within its user's access"
		}
		for _, h := range tokenRoles(t) {
			if t.Created != 0 && n.Call.AllowedAny(name, adminapi.OpTokens) && !isRevoked(n, t) {
				add(name.String(), record.Grant{Role: h.Role, On: h.On, Expires: t.Expires}, limit, auth.HolderOf(t))
			}
		}
		return false
	})
	if err != nil {
		return page, err
	}
	return pageOf(list, r.After, adminapi.MaxListLimit, func(h *adminapi.Holder) string { return fmt.Sprint(h.Subject, " ", h.Role, h.On, h.Scopes, h.Expires) })
}

// userNamed returns the user whom subject names, or the zero Caller.
func userNamed(n *lookup.Resolver, subject string) exchange.Caller {
	if s, _ := record.ParseSubject(n.VisibleOwnerOf(subject)); s.Kind == record.SubjectUser {
		return exchange.Caller{Principal: s.Principal(), Method: auth.MethodJWT}
	}
	return exchange.Caller{}
}

// usesOf describes the items of an upstream that rights allow, directly or through a virtual server.
func usesOf(n *lookup.Resolver, rights *access.Rights, server string) (uses []string) {
	if rights.Reaches(server, "") {
		for _, k := range []catalog.Kind{catalog.Tool, catalog.Prompt, catalog.Resource} {
			if rights.Predict(&access.Act{On: record.Pattern{What: record.PatternOf(k), Server: server, Prefix: true}}).Allowed {
				uses = append(uses, "all "+k.String())
			} else if names := allowedItems(n, n.Snapshot.Shown, rights, k, server); len(names) > 0 {
				uses = append(uses, k.String()+" "+operation.AbbreviateList(names))
			}
		}
		if uses = []string{strings.Join(uses, "; ")}; uses[0] == "" {
			uses[0] = "no item that is listed now"
		}
	}
	for _, name := range n.Snapshot.VirtualsFrom(server) {
		if !n.Servers[name] || !rights.Reaches(server, name) {
			continue
		}
		view, _ := n.Snapshot.Virtual(name)
		if slices.ContainsFunc(catalog.Kinds(), func(k catalog.Kind) bool {
			direct := allowedItems(n, n.Snapshot.Shown, rights, k, server)
			return slices.ContainsFunc(allowedItems(n, view, rights, k, server), func(item string) bool { return !slices.Contains(direct, item) })
		}) {
			uses = append(uses, "the items in virtual server "+name)
		}
	}
	return uses
}

// allowedItems returns the names of an upstream's items in view that rights allow and the caller can see.
func allowedItems(n *lookup.Resolver, view *catalog.View, rights *access.Rights, k catalog.Kind, server string) (names []string) {
	s, ok := view.Slice(server)
	if !ok {
		return nil
	}
	for _, i := range s.Items(k) {
		act := &access.Act{On: record.Pattern{What: record.PatternOf(k), Server: server, Name: i.Name}}
		if view.Virtual != nil {
			act.Via = view.Virtual.Name
		}
		if rights.Sees(act) && (n.Call.Inspects(act.On) || n.Call.WouldList(act.On, i.Hints)) {
			names = append(names, i.Name)
		}
	}
	return names
}

// toolsOfGrants returns adminapi.ChangedAccess.Tools.
func toolsOfGrants(n *lookup.Resolver, policy *access.Policy, grants []adminapi.GrantSpec) map[string]string {
	if len(grants) != 1 {
		return nil
	}
	g, servers := record.Grant{Role: grants[0].Role}, make(map[string]string)
	for _, text := range grants[0].On {
		if p, err := n.Resource(text); err == nil {
			g.On = append(g.On, p.String())
		}
	}
	rights, _ := policy.OfGrant(&g)
	for s := range n.Snapshot.Shown.Slices() {
		if len(g.On) == 0 || !n.Servers[s.Alias] || !rights.Reaches(s.Alias, "") || len(s.Items(catalog.Tool)) == 0 {
			continue
		}
		names := allowedItems(n, n.Snapshot.Shown, rights, catalog.Tool, s.Alias)
		if servers[s.Alias] = fmt.Sprintf("%d tools", len(names)); len(names) == 1 {
			servers[s.Alias] = "the tool " + names[0]
		}
	}
	return servers
}
