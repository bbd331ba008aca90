package adminapi

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// The functions in this file convert stored records to the form used in API responses and audit
// events. The results contain no secrets.

// CredentialOf converts a stored credential to its API form, without the secret.
func CredentialOf(c *record.Credential) Credential {
	return Credential{
		Name:     c.Name,
		Kind:     c.Kind,
		Header:   c.Header,
		TokenURL: redact.Listed(c.TokenURL),
		ClientID: c.ClientID,
		Scopes:   c.Scopes,
		Resource: redact.Text(c.Resource),
		Login:    loginSpecOf(c),
		Query:    c.Query,
		User:     c.User,
		Basic:    c.Basic,

		AuthMethod: c.AuthMethod, Issuer: c.Issuer, ClientAssertion: c.ClientAssertion, Variables: c.Variables,
		TokenExpires: TimeAt(c.TokenExpires),
		Created:      TimeOf(c.Created.Time()),
		Updated:      TimeOf(c.Updated.Time()),
		Revision:     c.Revision,

		CertificateSubject: c.CertificateSubject,
		CertificateExpires: TimeAt(c.CertificateExpires),
	}
}

// TokenOf converts a stored API token to its API form, without the secret.
func TokenOf(t *record.Token) Token {
	return Token{
		Name:     t.Name,
		User:     Principal(t.Principal),
		ClientID: t.ClientID,
		Admin:    t.Admin,
		Scopes:   t.Scopes,
		Created:  TimeOf(t.Created.Time()),
		Expires:  TimeAt(t.Expires),
		Revision: t.Revision,
		Roles:    heldRolesOf(t.Roles),
		Sessions: t.Sessions.String(),
		Creators: creatorsOf(t),
		Limited:  t.Limited,
	}
}

// HeldRoleOf converts a role assignment to its wire form.
func HeldRoleOf(h record.HeldRole) HeldRole { return HeldRole{Role: h.Role, On: h.On} }

func heldRolesOf(held []record.HeldRole) (list []HeldRole) {
	for _, h := range held {
		list = append(list, HeldRoleOf(h))
	}
	return list
}

// AccessSettingsOf converts stored access settings to their API form.
func AccessSettingsOf(s *record.AccessSettings) AccessSettings {
	return AccessSettings{Mode: s.Mode.String(), Disclose: s.Disclose, MaxStaleness: Duration(s.MaxStaleness)}
}

// RoleSpecOf returns the writable fields of a stored role.
func RoleSpecOf(r *record.Role) RoleSpec {
	return RoleSpec{Name: r.Name, Permissions: r.Permissions, Resources: r.Resources, When: r.When, Description: r.Description}
}

// GrantSpecOf returns the writable fields of a stored grant.
func GrantSpecOf(g *record.Grant) GrantSpec {
	spec := GrantSpec{Subject: g.Subject, HeldRole: HeldRoleOf(g.Held()), Scopes: g.Scopes, Expires: TimeAt(g.Expires)}
	for _, part := range g.Also {
		spec.Also = append(spec.Also, GrantPart{On: part.On, Scopes: part.Scopes, Expires: TimeAt(part.Expires)})
	}
	return spec
}

// BlockOf converts a stored block to its API form.
func BlockOf(b *record.Block) Block {
	return Block{
		Subject: b.Subject, Reason: b.Reason, Until: TimeAt(b.Until),
		By: Principal(b.By), At: TimeOf(b.At.Time()), Revision: b.Revision,
	}
}

// TimeAt converts a log time to a Time. The zero LogTime yields the zero Time. A node sends the
// date of a log time in each field that has the tag clock.
func TimeAt(t record.LogTime) Time {
	if t == 0 {
		return 0
	}
	return TimeOf(t.Time())
}

// SessionSettingsOf converts stored session settings to their API form.
func SessionSettingsOf(s *record.SessionSettings) SessionSettings {
	return SessionSettings{
		TTL:             Duration(s.TTL),
		MaxTotal:        s.MaxTotal,
		MaxPerPrincipal: s.MaxPerPrincipal,
		CleanupInterval: Duration(s.CleanupInterval),
		TombstoneTTL:    Duration(s.TombstoneTTL),
		Backend:         s.Backend.String(),
	}
}

// VirtualSpecOf returns the writable fields of a stored virtual server.
func VirtualSpecOf(v *record.Virtual) VirtualSpec {
	spec := VirtualSpec{Title: v.Title, Instructions: v.Instructions, Items: make([]VirtualItem, 0, len(v.Items))}
	for _, i := range v.Items {
		spec.Items = append(spec.Items, VirtualItem(i))
	}
	return spec
}

// AuditSettingsOf converts stored audit settings to their API form and fills in the defaults.
func AuditSettingsOf(s *record.AuditSettings) AuditSettings {
	shown := AuditSettings{
		Calls: s.Calls, Rules: make([]AuditRule, 0, len(s.Rules)), WhenFull: AuditRefuse, Usage: string(s.Usage),
		KeepFor:   cmp.Or(Duration(s.MaxAge), DurationOf(record.DefaultAuditAge)),
		KeepBytes: cmp.Or(s.MaxBytes, record.DefaultAuditBytes),
	}
	if s.Drop {
		shown.WhenFull = AuditDrop
	}
	for _, r := range s.Rules {
		shown.Rules = append(shown.Rules, AuditRule{
			Subjects: r.Subjects, On: r.On, Level: cmp.Or(string(r.Level), AuditCalls),
			Arguments: cmp.Or(string(r.Arguments), AuditNames), Fields: r.Fields, Before: r.Before, Errors: r.Errors,
		})
	}
	return shown
}
