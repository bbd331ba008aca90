package authserver

import (
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// logIn signs a browser in, as the portal does. It returns the parameter prompt of each attempt.
func (w *world) logIn(user string) (prompts []string) {
	w.t.Helper()
	ctx := w.t.Context()
	address, begun, err := w.auth.BeginLogin(ctx, w.issuer.Name, gateway+"/connections/-/callback")
	for {
		w.check(err)
		sent, _ := url.Parse(address)
		prompts = append(prompts, sent.Query().Get("prompt"))
		back, failure := w.provider.Authorize(address, user)
		w.check(failure)
		_, failure = w.auth.FinishLogin(ctx, begun, back.Query().Get("code"), new(exchange.Request))
		if failure == nil {
			return prompts
		}
		address, begun, err = w.auth.RetrySignIn(ctx, begun, failure)
	}
}

func TestABrowserSeesTheConsentPageOnlyForAMissingRefreshToken(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		responses := 0
		w.editTokenResponses(func(_ url.Values, response map[string]any) {
			responses++
			if responses != 2 {
				delete(response, "refresh_token")
			}
		})
		for _, want := range [][]string{{"", "consent"}, {""}} {
			if got := w.logIn("ann"); !slices.Equal(got, want) {
				t.Errorf("the prompts are %q, want %q", got, want)
			}
			standing, err := w.accounts.Check(t.Context(), w.principal("ann"), time.Hour)
			if err != nil || !standing.Checkable {
				t.Errorf("the gateway cannot ask the provider: %+v, %v", standing, err)
			}
		}
		if got := w.logIn("bob"); len(got) != 2 {
			t.Errorf("without any refresh token, the prompts are %q", got)
		}
	})
}

func TestABrowserSignsInWithoutALeader(t *testing.T) {
	inWorld(t, corp, func(_ *testing.T, w *world) {
		w.leaderless.Store(true)
		w.logIn("ann")
	})
}

func TestALoginWithoutAGroupsClaimRetainsTheGroupsOfAJWT(t *testing.T) {
	withUsers(t, corp, func(t *testing.T, w *world) {
		ann := oauthtest.Subject("ann")
		w.authenticated(w.jwtOf(ann, jwt.MapClaims{"groups": []string{"contractors"}, "iat": time.Now().Unix()}))
		w.commitObserved()
		w.provider.EditClaims(func(_ string, c jwt.MapClaims) { delete(c, "groups") })
		w.logIn("ann")
		time.Sleep(2 * auth.DefaultCheckInterval)
		_, err := w.accounts.Check(t.Context(), w.principal("ann"), auth.DefaultCheckInterval)
		w.check(err)
		c := w.authenticated(w.jwtOf(ann, jwt.MapClaims{"iat": time.Now().Unix()}))
		if c.Restricted(record.Subject{Kind: record.SubjectGroup, Issuer: c.Principal.Issuer, Name: "contractors"}) == nil {
			t.Error("the group no longer restricts the user")
		}
	})
}
