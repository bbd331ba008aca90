package auth

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const adminAudience = "mcpraft-admin"

func withAdmins() Issuer {
	i := small()
	i.Audiences = append(i.Audiences, "app")
	i.AdminAudience = adminAudience
	return i
}

func TestATokenIsForMCPOrForTheAdminAPI(t *testing.T) {
	f := newFixture(t, withAdmins(), corp(t))
	for name, test := range map[string]struct {
		token      string
		mcp, admin fault.Kind
		hint       string // of what the admin API says
	}{
		"for MCP":              {small2JWT(t, nil), 0, fault.Forbidden, adminAudience},
		"for an endpoint":      {withAudience(t, audience+"/servers/crm/mcp"), fault.Unauthenticated, fault.Forbidden, adminAudience},
		"for the admin API":    {withAudience(t, adminAudience), fault.Unauthenticated, 0, ""},
		"for both":             {withAudience(t, audience, adminAudience), fault.Unauthenticated, fault.Unauthenticated, adminAudience},
		"for both, other way":  {withAudience(t, adminAudience, "elsewhere", audience+"/mcp"), fault.Unauthenticated, fault.Unauthenticated, adminAudience},
		"for somebody else":    {withAudience(t, "elsewhere"), fault.Unauthenticated, fault.Unauthenticated, ""},
		"of an issuer without": {good().sign(t), 0, fault.Forbidden, "--role ROLE"},
		"Cognito, for MCP":     {cognito(t, "app"), 0, fault.Forbidden, adminAudience},
		"Cognito, admin":       {cognito(t, adminAudience), fault.Unauthenticated, 0, ""},
	} {
		for range 2 { // the second time from the cache
			_, err := f.Authenticate(t.Context(), "", test.token, "/mcp")
			if fault.Of(err) != test.mcp {
				t.Errorf("%s: MCP says %v, want %v", name, err, test.mcp)
			}
			_, err = f.AuthenticateAdmin(t.Context(), test.token)
			if fault.Of(err) != test.admin || err != nil && !strings.Contains(fault.As(err).Hint, test.hint) {
				t.Errorf("%s: the admin API says %+v, want %v with %q", name, err, test.admin, test.hint)
			}
		}
	}
}

func withAudience(t *testing.T, audiences ...string) string {
	return small2JWT(t, func(f *forgery) { f.claims["aud"] = audiences })
}

func cognito(t *testing.T, client string) string {
	return small2JWT(t, func(f *forgery) {
		delete(f.claims, "aud")
		f.claims["token_use"], f.claims["client_id"] = "access", client
	})
}

func TestIssuersAreFoundByTheNameInTheFile(t *testing.T) {
	f := newFixture(t, small())
	if url, ok := f.IssuerURL("small"); !ok || url != smallIssuer {
		t.Errorf("small is %q", url)
	}
	if url, ok := f.IssuerURL("corp"); ok {
		t.Errorf("corp is %q", url)
	}
}
