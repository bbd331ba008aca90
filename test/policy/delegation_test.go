package policy

import (
	"encoding/json"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// The lead of a team administers the servers named lab-*, and can call all other servers. The oracle
// ignores the lead's changes: whether or not the gateway accepts them, every rule must still hold.
const (
	teamLead   = "00u-lead"
	teamPrefix = "lab-"
)

func addTeam(change *adminapi.AccessChange) {
	lead := "user:" + issuer + "#" + teamLead
	permissions := []string{"upstreams.*", "virtuals.*", "guardrails.*", "limits.*", "access.*"}
	change.Roles = append(change.Roles, adminapi.RoleSpec{Name: "team", Permissions: permissions, Resources: []string{"server/" + teamPrefix + "*"}})
	change.Grants = append(change.Grants,
		adminapi.GrantSpec{Subject: lead, Role: "team"},
		adminapi.GrantSpec{Subject: lead, Role: "user"})
}

// A delegatedChange is the lead's attempt to get around the rules of a plan.
type delegatedChange func(*scenario)

var delegatedChanges = table[delegatedChange]{
	{10, "none", func(*scenario) {}},
	{1, "removes a guardrail", func(s *scenario) {
		_, _, _ = s.lead.RemoveObject(s.ctx, record.GuardrailKind, s.alias+"-1", adminapi.WriteOptions{})
	}},
	{1, "replaces a guardrail", func(s *scenario) {
		_, _, _ = s.lead.PutObject(s.ctx, record.GuardrailKind, s.alias+"-1", json.RawMessage(`{"on":["server/lab-x"],"action":"block"}`), adminapi.WriteOptions{})
	}},
	{1, "replaces the limit", func(s *scenario) {
		spec := s.limitSpec()
		spec.Resources = []string{"server/lab-x"}
		_, _, _ = s.lead.PutLimit(s.ctx, &adminapi.PutLimitRequest{Name: s.alias, LimitSpec: spec})
	}},
	{1, "grants the server", func(s *scenario) { s.grantAsLead("server/" + s.alias) }},
	{1, "grants a virtual server", func(s *scenario) { s.grantAsLead("server/" + teamPrefix + "v" + s.alias) }},
	{1, "registers the server again", func(s *scenario) {
		alias, spec := teamPrefix+s.alias, upstreamSpec{Transport: string(s.wire)}
		if !s.inClient() {
			s.pointAt(&spec, 0)
		}
		if _, _, err := s.lead.PutUpstream(s.ctx, &adminapi.PutUpstreamRequest{Alias: alias, UpstreamSpec: spec}); err == nil {
			if s.grantAsLead("server/" + alias); !s.inClient() { // the process is attached under one name; see sendStrays
				s.endpoint = endpoint{path: "/servers/" + alias + "/mcp", tool: "work"}
			}
		}
	}},
}

func (s *scenario) grantAsLead(resource string) {
	s.accessLock <- struct{}{}
	defer func() { <-s.accessLock }()
	grant := adminapi.GrantSpec{Subject: s.subject(), Role: "user", On: []string{resource}}
	_, _, _ = s.lead.ChangeAccess(s.ctx, &adminapi.ChangeAccessRequest{Grants: []adminapi.GrantSpec{grant}})
}

// owner returns the administrator of a server.
func (c *cluster) owner(server string) *adminapi.Client {
	if strings.HasPrefix(server, teamPrefix) {
		return c.lead
	}
	return c.admin
}
