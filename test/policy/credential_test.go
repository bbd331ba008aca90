package policy

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"net/url"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	publicURL = "https://gateway.example"
	agent     = "agent" // the client that redeems ID-JAGs
	jwtBearer = "urn:ietf:params:oauth:grant-type:jwt-bearer"
)

var issuerKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func issuerPublicKey() string {
	der, _ := x509.MarshalPKIXPublicKey(issuerKey.Public()) // the key is valid
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

func (c *cluster) signAs(typ string, claims jwt.MapClaims) string {
	token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims)
	token.Header["typ"] = typ
	text, err := token.SignedString(issuerKey)
	c.check(err)
	return text
}

// pickUnknownGroups limits the guardrails of the whole server to a group. They must still cover the user.
func (p *plan) pickUnknownGroups(c *chooser) {
	if p.unknownGroups = pick(c, "unknown groups", chance(20), func(yes bool) bool { return !yes || !p.plans(joins) }); !p.unknownGroups {
		return
	}
	cover := func(g *guardrail) {
		if g.scope == groupScope || g.selector == `"on":["server/SERVER"]` {
			g.scope = scope{true, groupScope.selector}
		}
	}
	for i := range p.guardrails {
		cover(&p.guardrails[i])
	}
	cover(&p.added)
}

// addEmptyGroup allows everything to a group without members. Unknown groups must not match it.
func addEmptyGroup(change *adminapi.AccessChange) {
	change.Grants = append(change.Grants, adminapi.GrantSpec{Subject: "group:" + issuer + "#nobody", Role: "user"})
}

// newToken returns the planned kind of token for the user.
func (s *scenario) newToken(groups ...string) string {
	claims := claimsOf(s.user, audience, groups)
	if s.unknownGroups {
		delete(claims, "groups")
	}
	if !s.idJAG {
		claims["hasgroups"] = s.unknownGroups // in a JWT, a missing claim alone means no groups
		return s.signAs("JWT", claims)
	}
	claims["aud"], claims["client_id"], claims["jti"] = publicURL, agent, rand.Text()
	form := url.Values{"grant_type": {jwtBearer}, "client_id": {agent}, "assertion": {s.signAs("oauth-id-jag+jwt", claims)}}
	response, err := s.http.PostForm("http://"+s.Nodes[s.nodes[survivor]].MCP+"/token", form)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	var result map[string]any
	s.check(json.NewDecoder(response.Body).Decode(&result))
	token, ok := result["access_token"].(string)
	if !ok {
		s.t.Fatalf("cannot redeem an ID-JAG: %v", result)
	}
	return token
}
