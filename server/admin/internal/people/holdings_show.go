package people

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// This file has the show functions of the resources. Each omits what the caller is not allowed to list.

// show applies every row of resources to a profile.
func (held *holdings) show(profile *adminapi.UserProfile) error {
	for _, row := range resources {
		if row.show != nil {
			if err := row.show(held, profile); err != nil {
				return err
			}
			continue
		}
		if row.find == nil {
			continue
		}
		visible := held.Call.AllowedAny(record.Pattern{What: record.PatternAll}, row.list)
		markHidden(profile, "resources", visible)
		if visible && held.counts[row.name] > 0 {
			profile.Resources = append(profile.Resources, held.countOf(&row))
		}
	}
	if len(held.report.Unfinished) > 0 {
		profile.Incomplete["resources"] = append(profile.Incomplete["resources"], held.report.Unfinished...)
	}
	return nil
}

// markHidden marks a list of a profile as incomplete, unless the caller is allowed to see all of its items.
func markHidden(profile *adminapi.UserProfile, list string, seesAll bool) {
	if !seesAll {
		profile.Incomplete[list] = []string{"you are not allowed to see all of them"}
	}
}

func (held *holdings) showRoles(profile *adminapi.UserProfile) error {
	markHidden(profile, "roles", held.Call.CanSeeRule(record.Pattern{What: record.PatternRole, Prefix: true}))
	roles, err := held.handlers.Roles.RolesOf(held.Resolver, held.view, held.user.Principal)
	for _, role := range roles {
		if held.Call.CanSeeRule(operation.RoleNamed(role.Role)) {
			profile.Roles = append(profile.Roles, role)
		}
	}
	return err
}

func (held *holdings) showSignIns(profile *adminapi.UserProfile) error {
	visible := held.Call.AllowedAny(record.Pattern{What: record.PatternCluster}, adminapi.OpSignIns)
	markHidden(profile, "sign_ins", visible)
	if !visible {
		return nil
	}
	live, err := authserver.SignInsOf(held.view, held.Call.Now(), held.user.Principal)
	for i := range live {
		profile.SignIns = append(profile.SignIns, adminapi.SignInOf(&live[i]))
	}
	return err
}

func (held *holdings) showTokens(profile *adminapi.UserProfile) error {
	allTokens := record.Pattern{What: record.PatternToken, Prefix: true}
	markHidden(profile, "tokens", held.Call.AllowedAny(allTokens, adminapi.OpTokens, adminapi.OpToken))
	for t, err := range held.view.Tokens(0, "") {
		if err != nil {
			return err
		}
		isOfUser := t.Principal == held.user.Principal || slices.Contains(t.Creators, held.user.Principal)
		if isOfUser && held.Call.CanSeeToken(t.Name) && len(profile.Tokens) < adminapi.MaxListLimit {
			profile.Tokens = append(profile.Tokens, adminapi.TokenOf(&t))
		}
	}
	return nil
}

func (held *holdings) showAccounts(profile *adminapi.UserProfile) error {
	markHidden(profile, "connections", held.Call.AllowedAny(operation.AllUpstreams, adminapi.OpConnections))
	for u, err := range held.view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		if u.Credential == "" || !held.Call.AllowedAny(operation.UpstreamNamed(u.Alias), adminapi.OpConnections) {
			continue
		}
		target, err := useraccount.TargetOf(held.view, u.Alias, record.Principal{})
		if err != nil { // it uses no accounts
			continue
		}
		for stored, err := range upstreams.ConnectionsAt(held.view, &target.Credential, &held.user.Principal, nil) {
			if err != nil {
				return err
			}
			profile.Connections = append(profile.Connections, upstreams.ConnectionOf(target, &stored))
		}
	}
	return nil
}

func (held *holdings) showProcesses(profile *adminapi.UserProfile) error {
	markHidden(profile, "processes", held.Call.AllowedAny(operation.AllUpstreams, adminapi.OpUpstream))
	for _, process := range held.report.Processes {
		if held.Call.AllowedAny(operation.UpstreamNamed(process.Upstream), adminapi.OpUpstream) {
			profile.Processes = append(profile.Processes, process)
		}
	}
	return nil
}

func (held *holdings) showHomes(profile *adminapi.UserProfile) error {
	markHidden(profile, "homes", held.Call.AllowedAny(operation.AllUpstreams, adminapi.OpUpstream))
	for _, home := range held.report.Homes {
		if held.Call.AllowedAny(operation.UpstreamNamed(home.Upstream), adminapi.OpUpstream) {
			profile.Homes = append(profile.Homes, home)
		}
	}
	return nil
}
