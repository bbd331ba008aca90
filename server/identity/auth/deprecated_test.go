package auth

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestAdminGateAcceptsOnlyFullAdministrators(t *testing.T) {
	f := newFixture(t, small())
	for name, c := range map[string]struct {
		token string
		want  fault.Kind
	}{
		"bootstrap": {bootstrap, 0},
		"ops":       {f.token(t, record.Token{Name: "ops", Admin: true}), 0},
		"plain":     {f.token(t, record.Token{Name: "plain"}), fault.Forbidden},
		"viewer":    {f.token(t, record.Token{Name: "viewer", Roles: []record.HeldRole{{Role: "viewer"}}}), fault.Forbidden},
		"jwt":       {small2JWT(t, nil), fault.Forbidden},
		"unknown":   {"nothing", fault.Unauthenticated},
	} {
		principal, err := f.Admin().Authenticate(t.Context(), c.token)
		if fault.Of(err) != c.want || (principal.Subject == name) != (c.want == 0) {
			t.Errorf("%s: Authenticate = %v, %v", name, principal, err)
		}
	}
}
