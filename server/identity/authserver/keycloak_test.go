package authserver

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// denyUserInfo makes the provider treat its access tokens as Keycloak treats lightweight tokens.
func (w *world) denyUserInfo() {
	w.serveWeb(func(out http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/userinfo" {
			out.WriteHeader(http.StatusUnauthorized)
		} else {
			w.serveProvider(out, r)
		}
	})
}

func TestRolesComeFromAVerifiedAccessTokenOfTheSameUser(t *testing.T) {
	issuer := corp
	issuer.Groups = "realm_access.roles"
	inWorld(t, issuer, func(_ *testing.T, w *world) {
		w.denyUserInfo()
		signer, user, access := w.provider, "ann", map[string]any{"roles": []string{"contractor"}}
		w.editTokenResponses(func(_ url.Values, response map[string]any) {
			response["access_token"] = signer.Sign(jwt.MapClaims{"iss": corp.Issuer, "sub": oauthtest.Subject(user), "exp": time.Now().Add(time.Hour).Unix(), "realm_access": access})
		})
		tokens := w.signIn("ann")
		w.wantCaller(tokens.Access, "ann contractor")
		w.wantCaller(w.signIn("bob").Access, "bob")
		access = nil
		w.wantCaller(w.wantOK(w.later(tokens)).Access, "ann")
		signer, user, access = oauthtest.NewProvider(corp.Issuer, time.Hour), "eve", map[string]any{"roles": []string{"admin"}}
		w.wantCaller(w.signIn("eve").Access, "eve")
	})
}

func TestTheLastGroupEndsWithTheIDTokensClaim(t *testing.T) {
	inWorld(t, corp, func(_ *testing.T, w *world) {
		w.denyUserInfo()
		w.provider.SetGroups("ann", "sales")
		tokens := w.signIn("ann")
		w.wantCaller(tokens.Access, "ann sales")
		w.provider.EditClaims(func(_ string, c jwt.MapClaims) { delete(c, "groups") })
		w.wantCaller(w.wantOK(w.later(tokens)).Access, "ann")
	})
}

func TestASignInIsRepeatedOnceWithoutOfflineAccess(t *testing.T) {
	inWorld(t, corp, func(t *testing.T, w *world) {
		w.provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
			if strings.HasPrefix(r.PostForm.Get("code"), oauthtest.SecretPrefix) {
				oauthtest.Respond(out, http.StatusBadRequest, map[string]any{"error": "not_allowed", "error_description": "Offline tokens not allowed"})
			} else {
				next(out, r)
			}
		})
		_, begun, err := w.auth.BeginSignIn(t.Context(), corp.Name, gateway)
		w.check(err)
		_, atToken := w.auth.FinishSignIn(t.Context(), begun, oauthtest.SecretPrefix)
		_, atPage := w.auth.CodeOf(url.Values{"state": {begun.State}, "error": {"invalid_scope"}}, begun)
		for _, failure := range []error{atToken, atPage} {
			address, second, err := w.auth.RetrySignIn(t.Context(), begun, failure)
			if err != nil || strings.Contains(address, "offline_access") || !strings.Contains(address, "email") {
				t.Errorf("after %v: %s, %v", failure, address, err)
			}
			if _, _, err := w.auth.RetrySignIn(t.Context(), second, failure); err == nil {
				t.Error("the sign-in is repeated twice")
			}
		}
		_, declined := w.auth.CodeOf(url.Values{"state": {begun.State}, "error": {"access_denied"}}, begun)
		if _, _, err := w.auth.RetrySignIn(t.Context(), begun, declined); err == nil {
			t.Error("a sign-in that the user has declined is repeated")
		}
	})
}
