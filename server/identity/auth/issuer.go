package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// Defaults and limits for an Issuer.
const (
	DefaultLeeway  = 10 * time.Second
	MaxLeeway      = 30 * time.Second
	DefaultRefresh = 15 * time.Minute
	MinSecret      = 32 // in bytes, for a shared secret or a token in a file
	MaxClaims      = 16 // entries in Issuer.Claims
	maxClaimName   = 256
)

// hmacMethod is the only signing algorithm that is allowed with a shared secret.
const hmacMethod = "HS256"

// Methods lists the signing algorithms that an issuer with public keys can use. Each algorithm
// matches one key type. SHA-1, "none" and HMAC algorithms are excluded.
var Methods = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"}

// defaultMethods are the algorithms that issuers commonly use by default.
var defaultMethods = []string{"RS256", "ES256", "EdDSA"}

// An Issuer configures a trusted issuer of JWTs. Exactly one of Secret, Keys and JWKS must be set,
// unless Login is set: the keys then come from the issuer's metadata by default.
type Issuer struct {
	Name      string        // for logs and metrics
	Issuer    string        // expected iss claim, compared byte for byte
	Audiences []string      // aud must contain one of these, the gateway URL or the endpoint URL; if empty, no JWT is accepted
	Methods   []string      // allowed alg values; default HS256 with Secret, else RS256, ES256, EdDSA
	Secret    []byte        // at least MinSecret bytes
	Keys      []byte        // a PEM public key, a JWK or a JWK set
	JWKS      string        // JWK set URL; must be https unless loopback or JWKSAllowHTTP is set
	Refresh   time.Duration // JWKS refresh interval; 0 means DefaultRefresh
	Leeway    time.Duration // allowed clock skew, up to MaxLeeway; 0 means DefaultLeeway, < 0 none
	Subject   string        // claim that names the principal; "" means sub
	Client    string        // claim that names the client; "" means azp, client_id, then vendor claims
	Scopes    []string      // a token must have all of these scopes

	// ID is the issuer in users' IDs. If empty, it is Issuer.
	ID string

	// NameClaim and EmailClaim replace the claims name and email. If TrustEmail is set, an address is
	// verified unless the token denies that.
	NameClaim, EmailClaim string
	TrustEmail            bool

	// JWKSAllowHTTP allows a JWKS URL without TLS on any host. The network must then protect the
	// keys: anyone who can change the response can sign tokens.
	JWKSAllowHTTP bool
	// JWKSTokenFile holds a bearer token for JWKS, and JWKSCAFile the only CAs that are trusted there. Both are
	// optional, and each fetch reads them.
	JWKSTokenFile, JWKSCAFile string

	// Groups is the claim that lists a user's groups, as an exact name or a path such as
	// realm_access.roles. If empty, no groups claim is read.
	Groups string
	// GroupsSeparator splits a Groups claim of type string. If empty, the string is a single group.
	GroupsSeparator string
	// Claims lists additional claims whose values become groups. For example, the claim department
	// yields the group department=finance.
	Claims []string
	// AdminAudience is the audience of tokens that are valid only for the admin API. If empty, the
	// admin API accepts no JWT from this issuer.
	AdminAudience string
	// Login configures the gateway as a client of this issuer, so that users can sign in.
	Login Login
	// LoginScopes are requested at a sign-in in addition to the default scopes.
	LoginScopes []string
	// Require restricts Login to the users who match an entry: a group name, or CLAIM=VALUE.
	Require []string
	// RequireJWT is like Require, for the JWTs that clients present.
	RequireJWT []string
	// GitHub marks a GitHub Enterprise Server. It is implied for https://github.com.
	GitHub bool

	// IDJAG lets clients redeem the issuer's ID-JAGs. The issuer must be in SignIn.Issuers.
	IDJAG bool
	// Unadvertised omits the issuer from the authorization servers that clients discover.
	Unadvertised bool

	// SCIM is nil unless the issuer provisions users.
	SCIM *SCIM
}

// Validate returns all errors in i.
func (i *Issuer) Validate() error {
	var errs []error
	wrong := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("issuer "+i.Name+": "+format, args...))
	}
	switch {
	case i.Issuer == "":
		wrong("issuer is missing")
	case i.ID != "" && (Reserved(i.ID) || strings.Contains(i.ID, "#") || record.ValidText("id", i.ID, record.MaxPrincipal) != nil):
		wrong("invalid id %q: must be a former value of issuer", i.ID)
	case Reserved(i.Issuer):
		wrong("issuer %q is reserved for the cluster's own principals", i.Issuer)
	}
	if len(i.Audiences) == 0 && i.Login.ClientID == "" || slices.Contains(i.Audiences, "") {
		wrong("audience is missing: it is required to reject tokens issued for other services")
	}
	sources := 0
	for _, given := range []bool{len(i.Secret) > 0, len(i.Keys) > 0, i.JWKS != ""} {
		if given {
			sources++
		}
	}
	if sources > 1 || sources == 0 && i.Login.ClientID == "" {
		wrong("exactly one of a secret, keys or a JWKS URL is required, found %d", sources)
	}
	if n := len(i.Secret); n > 0 && n < MinSecret {
		wrong("the secret has %d bytes, must have at least %d", n, MinSecret)
	}
	if len(i.Keys) > 0 {
		if _, err := ParseKeys(i.Keys); err != nil {
			wrong("%v", err)
		}
	}
	if i.JWKS != "" {
		if err := CheckJWKSURL(i.JWKS, i.JWKSAllowHTTP); err != nil {
			wrong("JWKS URL: %v", err)
		}
	}
	for _, m := range i.Methods {
		if len(i.Secret) > 0 && m != hmacMethod || len(i.Secret) == 0 && !slices.Contains(Methods, m) {
			wrong("method %q cannot be used with its keys", m)
		}
	}
	for _, scope := range i.Scopes {
		if !record.IsScope(scope) {
			wrong("invalid scope %q: must be one word of visible ASCII without quotes", scope)
		}
	}
	if i.Groups != "" {
		if err := ValidClaim(i.Groups); err != nil {
			wrong("groups: %v", err)
		}
	}
	if len(i.Claims) > MaxClaims {
		wrong("%d additional claims are mapped to groups, the limit is %d", len(i.Claims), MaxClaims)
	}
	for at, name := range i.Claims {
		switch err := ValidClaim(name); {
		case err != nil:
			wrong("groups: %v", err)
		case strings.Contains(name, "="):
			wrong("invalid claim %q: must not contain =, which separates a claim from its value in a group name", name)
		case slices.Contains(i.Claims[:at], name):
			wrong("the claim %q is listed twice", name)
		case name == i.Groups:
			wrong("the claim %q is already the groups claim: list it only once", name)
		}
	}
	if i.AdminAudience != "" && slices.Contains(i.Audiences, i.AdminAudience) {
		wrong("the admin audience %q is also an MCP audience: choose a different audience, or any MCP client could administer the cluster with its user's token", i.AdminAudience)
	}
	if i.Leeway > MaxLeeway {
		wrong("invalid leeway %v: must be at most %v", i.Leeway, MaxLeeway)
	}
	if i.Refresh < 0 {
		wrong("refresh %v is negative", i.Refresh)
	}
	return errors.Join(errs...)
}

// ValidClaim returns an error if name is not a valid claim name or path.
func ValidClaim(name string) error {
	if name == "" {
		return errors.New("the claim name is missing")
	}
	if record.ValidText("claim", name, maxClaimName) != nil || strings.TrimSpace(name) != name {
		return fmt.Errorf("invalid claim name %.40q: must match the name in the tokens and have at most %d bytes", name, maxClaimName)
	}
	return nil
}

func (i Issuer) withDefaults() Issuer {
	if len(i.Methods) == 0 {
		i.Methods = defaultMethods
		if len(i.Secret) > 0 {
			i.Methods = []string{hmacMethod}
		}
	}
	if i.Leeway == 0 {
		i.Leeway = DefaultLeeway
	}
	i.Leeway = max(i.Leeway, 0)
	if i.Refresh == 0 {
		i.Refresh = DefaultRefresh
	}
	if i.Subject == "" {
		i.Subject = "sub"
	}
	return i
}

// isServer reports whether the Issuer field is a URL that clients can use as an authorization
// server.
func (i *Issuer) isServer() bool {
	return !i.Unadvertised && CheckURL(i.Issuer) == nil && len(i.Audiences) > 0
}

// CheckURL returns an error if s is not a safe URL to fetch keys from. Anyone who can alter the
// response can forge tokens.
func CheckURL(s string) error { return oauth.CheckURL(s) }

// CheckJWKSURL is like CheckURL, but accepts http on any host if allowHTTP is true.
func CheckJWKSURL(s string, allowHTTP bool) error {
	if rest, ok := strings.CutPrefix(strings.ToLower(s), "http://"); ok && allowHTTP && CheckURL("https://"+rest) == nil {
		return nil
	}
	return CheckURL(s)
}
