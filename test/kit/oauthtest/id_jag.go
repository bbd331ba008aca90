package oauthtest

import (
	"cmp"
	"crypto/rand"
	"net/http"
	"net/url"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// IDJAGType is the typ header of an ID-JAG.
const IDJAGType = "oauth-id-jag+jwt"

const (
	exchangeGrant  = "urn:ietf:params:oauth:grant-type:token-exchange"
	assertionGrant = "urn:ietf:params:oauth:grant-type:jwt-bearer"
	idTokenType    = "urn:ietf:params:oauth:token-type:id_token"
	idJAGTokenType = "urn:ietf:params:oauth:token-type:id-jag"
)

// enterprise holds the state for enterprise-managed authorization.
type enterprise struct {
	idTokens map[string]*grant
	policy   func(*IDJAGRequest) string
	trusted  *Provider
}

// An IDJAGRequest is a valid request for an ID-JAG.
type IDJAGRequest struct {
	User, Audience, Resource string

	// A policy can change these fields. Client starts as the requesting client, and becomes the claim client_id.
	Client, Scope string
}

// SetPolicy lets f decide all later requests for ID-JAGs. f returns an OAuth error code, or "" to allow the
// request. It must not call the Provider. Without a policy, every request is allowed.
func (p *Provider) SetPolicy(f func(*IDJAGRequest) (denial string)) {
	p.locked(func() { p.policy = f })
}

// Trust makes p redeem the ID-JAGs of the identity provider idp. Their claim preferred_username names the user.
func (p *Provider) Trust(idp *Provider) { p.locked(func() { p.trusted = idp }) }

// idJAGHandler returns the handler for a request that issues or redeems an ID-JAG, or nil.
func (p *Provider) idJAGHandler(form url.Values) func(w http.ResponseWriter, client string, form url.Values) {
	switch grant := form.Get("grant_type"); {
	case grant == exchangeGrant && form.Get("requested_token_type") == idJAGTokenType:
		return p.issueIDJAG
	case grant == assertionGrant && !form.Has("requested_token_use"):
		return p.redeemIDJAG
	}
	return nil
}

// verified returns the claims of an unexpired JWT from p with the given type and audience, or nil.
func (p *Provider) verified(text, typ, audience string) (claims jwt.MapClaims) {
	token, err := jwt.ParseWithClaims(text, &claims, func(*jwt.Token) (any, error) { return &p.key.PublicKey, nil },
		jwt.WithIssuer(p.url), jwt.WithAudience(audience), jwt.WithExpirationRequired())
	if err != nil || token.Header["typ"] != typ {
		return nil
	}
	return claims
}

func (p *Provider) issueIDJAG(w http.ResponseWriter, client string, form url.Values) {
	const lifetime = 5 * time.Minute
	g, denial := p.idTokens[form.Get("subject_token")], ""
	r := IDJAGRequest{Audience: form.Get("audience"), Resource: form.Get("resource"), Client: client, Scope: form.Get("scope")}
	switch {
	case form.Get("subject_token_type") != idTokenType || len(form["audience"]) != 1:
		denial = "invalid_request"
	case g == nil || g.revoked || p.verified(form.Get("subject_token"), "JWT", client) == nil:
		denial = "invalid_grant"
	default:
		if r.User = g.user; p.policy != nil {
			denial = p.policy(&r)
		}
	}
	if denial != "" {
		Respond(w, http.StatusBadRequest, map[string]any{"error": denial, "error_description": "cannot exchange " + form.Get("subject_token")}) // some providers repeat it
		return
	}
	p.counts.IDJAGs++
	now := time.Now()
	claims := jwt.MapClaims{"iss": p.url, "aud": r.Audience, "client_id": r.Client, "jti": rand.Text(), "iat": now.Unix(), "exp": now.Add(lifetime).Unix()}
	for name, value := range map[string]string{"resource": r.Resource, "scope": r.Scope} {
		if value != "" {
			claims[name] = value
		}
	}
	assertion := p.SignAs(IDJAGType, p.claims(IDJAG, r.User, claims))
	Respond(w, http.StatusOK, map[string]any{"access_token": assertion, "issued_token_type": idJAGTokenType, "token_type": "N_A", "expires_in": lifetime.Seconds(), "scope": r.Scope})
}

func (p *Provider) redeemIDJAG(w http.ResponseWriter, client string, form url.Values) {
	var claims jwt.MapClaims
	if p.trusted != nil {
		claims = p.trusted.verified(form.Get("assertion"), IDJAGType, p.url)
	}
	text := func(name string) string { value, _ := claims[name].(string); return value }
	if claims == nil || text("client_id") != client || cmp.Or(form.Get("resource"), text("resource")) != text("resource") {
		Respond(w, http.StatusBadRequest, map[string]any{"error": "invalid_grant", "error_description": "cannot redeem " + form.Get("assertion")})
		return
	}
	p.counts.Redemptions++
	access := SecretPrefix + rand.Text()
	p.access[access] = accessToken{&grant{user: text("preferred_username"), client: client, scope: text("scope")}, time.Now().Add(p.lifetime)}
	Respond(w, http.StatusOK, map[string]any{"access_token": access, "token_type": "Bearer", "expires_in": p.lifetime.Seconds()})
}
