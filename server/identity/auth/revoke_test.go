package auth

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestRevokingTheKeysEndsSignInsButNotAPITokens(t *testing.T) {
	issuer := small()
	f := newFixture(t, issuer)
	apiToken := f.token(t, record.Token{Name: "ci"})
	accessToken, err := f.SealAccessToken(AccessToken{})
	if err != nil {
		t.Fatal(err)
	}
	login, err := f.loginOf(&exchange.Caller{Principal: record.Principal{Issuer: issuer.PrincipalIssuer(), Subject: "ann"}}, issuance{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.checkLogin(login); err != nil {
		t.Fatal(err)
	}

	if _, err := f.rotation.Revoke(t.Context(), admin); err != nil {
		t.Fatal(err)
	}
	f.read(t)
	_, err = f.OpenAccessToken(accessToken)
	wantKind(t, err, fault.Unauthenticated)
	_, err = f.checkLogin(login)
	wantKind(t, err, fault.Unauthenticated)
	if _, err := f.Authenticate(t.Context(), "", apiToken, "/mcp"); err != nil {
		t.Errorf("the API token: %v", err)
	}
}
