package scripttest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/access"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// newAccess are the rules of a new cluster.
func newAccess() adminapi.Access {
	all := adminapi.Access{
		Grants: []adminapi.Grant{}, Blocks: []adminapi.Block{},
		Mode: record.AccessOpen.String(),
	}
	for _, r := range record.BuiltInRoles() {
		spec := adminapi.RoleSpec{Name: r.Name, Permissions: r.Permissions, Resources: r.Resources, Description: r.Description}
		all.Roles = append(all.Roles, adminapi.Role{RoleSpec: spec, BuiltIn: true})
	}
	return all
}

// fakeAccess answers the routes of rules. It keeps them, and knows neither short names nor who may
// change what: the guide of docs/guides/access.md is tried with a real node.
func (f *fakeCluster) fakeAccess(handle func(string, bool, fakeHandler)) {
	handle("GET /v1/access", false, func(*http.Request) (any, error) { return f.access, nil })
	handle("POST /v1/access", true, f.changeAccess)
	handle("POST /v1/access/explain", false, func(r *http.Request) (any, error) {
		var asked adminapi.ExplainSpec
		err := json.NewDecoder(r.Body).Decode(&asked)
		answer := adminapi.Explanation{Allowed: asked.As == nil, Who: "token/ci", On: asked.On, Mode: f.access.Mode, Why: "the role admin, which token/ci has, allows " + asked.Permission}
		if asked.As != nil {
			text, _ := json.Marshal(asked) // it came as JSON
			answer.Who, answer.Why, answer.Next = "user:"+asked.As.User, "nobody allows "+string(text), []string{"mcpraft auth grant user user:" + asked.As.User}
		}
		return answer, err
	})
	handle("GET /v1/access/who", false, func(r *http.Request) (any, error) {
		page := adminapi.Page[adminapi.Holder]{Items: []adminapi.Holder{}}
		for _, g := range f.access.Grants {
			page.Items = append(page.Items, adminapi.Holder{Subject: g.Subject, HeldRole: g.HeldRole, Scopes: g.Scopes, Expires: g.Expires})
		}
		return page, nil
	})
	handle("GET /v1/access/whoami", false, func(*http.Request) (any, error) {
		return adminapi.Identity{
			Subject: "user:https://idp.example#alice", Groups: []string{"sales", "\x1b[31mred"}, Mode: f.access.Mode, Expires: fakeTime,
			Roles:   []adminapi.Holder{{Subject: "group:https://idp.example#sales", Role: "user", On: []string{"server/crm"}, When: "args.amount <= 500"}},
			Remarks: []string{"the issuer left out groups"}, Issuers: map[string]string{"corp": "https://idp.example"},
		}, nil
	})
	handle("GET /v1/access/review", false, func(*http.Request) (any, error) {
		review := adminapi.Review{Mode: f.access.Mode, Silent: []string{"n3"}}
		for _, g := range f.access.Grants {
			review.Items = append(review.Items, adminapi.Reviewed{
				Subject: g.Subject, Roles: []adminapi.Reason{{HeldRole: g.HeldRole, By: g.By, At: g.At, Expires: g.Expires}},
				Refused: []adminapi.Refusal{{Permission: "tools.call", On: "tool/crm/delete_account", Times: 3, Last: fakeTime, Passed: f.access.Mode != "enforce"}},
			})
		}
		return review, nil
	})
	handle("PUT /v1/tokens/{name}/roles", true, func(r *http.Request) (any, error) {
		t, exists := f.tokens[r.PathValue("name")]
		unconditional := exists && r.Header.Get(adminapi.HeaderIfMatch) == ""
		if err := match(r, "token "+t.Name, exists, t.Revision); err != nil && !unconditional {
			return nil, err
		}
		var body adminapi.TokenRoles
		err := json.NewDecoder(r.Body).Decode(&body)
		f.index++
		t.Roles, t.Revision = body.Roles, f.index
		f.tokens[t.Name] = t
		return f.receipt(), err
	})
}

// changeAccess changes rules as a node does, without asking who may.
func (f *fakeCluster) changeAccess(r *http.Request) (any, error) {
	var to adminapi.AccessChange
	if err := json.NewDecoder(r.Body).Decode(&to); err != nil {
		return nil, err
	}
	was := f.access
	was.Roles, was.Grants, was.Blocks = slices.Clone(was.Roles), slices.Clone(was.Grants), slices.Clone(was.Blocks)
	done := adminapi.ChangedAccess{Changes: []adminapi.ChangedRule{}}
	note := func(what string, before, after any) {
		rule := adminapi.ChangedRule{What: what}
		if before != nil {
			rule.Before, _ = json.Marshal(before)
		}
		if after != nil {
			rule.After, _ = json.Marshal(after)
		}
		if string(rule.Before) != string(rule.After) {
			done.Changes = append(done.Changes, rule)
		}
	}
	if to.Settings != nil && to.Settings.Mode != "" {
		before := f.access.AccessSettings
		f.access.Mode = to.Settings.Mode
		note("settings", before, f.access.AccessSettings)
	}
	for _, role := range to.Roles {
		var before any
		i := access.RoleAt(f.access, role.Name)
		if i < 0 {
			i, f.access.Roles = len(f.access.Roles), append(f.access.Roles, adminapi.Role{})
		} else {
			before = f.access.Roles[i].RoleSpec
		}
		f.access.Roles[i] = adminapi.Role{RoleSpec: role, Created: fakeTime, Updated: fakeTime, Revision: f.index + 1}
		note("role "+role.Name, before, role)
	}
	for i, g := range to.Grants {
		if access.RoleAt(f.access, g.Role) < 0 {
			f.access = was
			return nil, fault.New(fault.NotFound, "there is no role %q", g.Role).WithHint("did you mean user?")
		}
		if !strings.Contains(g.Subject, ":") && g.Subject != "anyone" {
			f.access = was
			return nil, fault.At(fmt.Sprintf("grants[%d].subject", i), fault.New(fault.Invalid, "%q is nobody", g.Subject))
		}
		f.access.Grants = append(f.access.Grants, adminapi.Grant{GrantSpec: g, By: adminapi.Principal{Issuer: "mcpraft", Subject: "ci"}, At: fakeTime})
		note("grant of "+g.Role+" to "+g.Subject, nil, g)
	}
	for _, b := range to.Blocks {
		f.access.Blocks = append(f.access.Blocks, adminapi.Block{BlockSpec: b, At: fakeTime})
		note("block of "+b.Subject, nil, b)
	}
	for _, gone := range to.Remove.Grants {
		f.access.Grants = slices.DeleteFunc(f.access.Grants, func(g adminapi.Grant) bool {
			if g.Subject != gone.Subject || g.Role != gone.Role {
				return false
			}
			note("grant of "+g.Role+" to "+g.Subject, g.GrantSpec, nil)
			return true
		})
	}
	for _, subject := range to.Remove.Blocks {
		f.access.Blocks = slices.DeleteFunc(f.access.Blocks, func(b adminapi.Block) bool { return b.Subject == subject })
		note("block of "+subject, adminapi.BlockSpec{Subject: subject}, nil)
	}
	if slices.Contains(to.Only, "roles") {
		for _, r := range f.access.Roles {
			if !r.BuiltIn && !slices.ContainsFunc(to.Roles, func(kept adminapi.RoleSpec) bool { return kept.Name == r.Name }) {
				to.Remove.Roles = append(to.Remove.Roles, r.Name)
			}
		}
	}
	for _, name := range to.Remove.Roles {
		if len(access.Holders(f.access, name)) > 0 {
			f.access = was
			return nil, fault.New(fault.Conflict, "the role %s is held by somebody", name).
				WithReason(fault.ReasonInUse).
				WithHint("take it from them in the same change: mcpraft auth roles rm %s --revoke", name)
		}
		i := access.RoleAt(f.access, name)
		note("role "+name, f.access.Roles[i].RoleSpec, nil)
		f.access.Roles = slices.Delete(f.access.Roles, i, i+1)
	}
	if to.DryRun || len(done.Changes) == 0 {
		f.access = was
		return done, nil
	}
	f.index++
	f.access.Revision, done.Revision = f.index, f.index
	return done, nil
}
