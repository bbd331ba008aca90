package auth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	maxKeyID      = 256 // maximum length of kid in bytes
	maxTokenDepth = 16  // maximum JSON nesting depth
)

// types lists the lowercase typ values that are accepted for access tokens. Issuers sign other JWTs
// (ID-JAGs, logout tokens, DPoP proofs) with the same keys.
var types = []string{"", "jwt", "at+jwt", "application/at+jwt"}

// A verifier checks the JWTs of one issuer.
type verifier struct {
	c             Issuer
	public        string // URL of the gateway
	parser        *jwt.Parser
	keys          keyfunc.Keyfunc // nil if the issuer uses a shared secret
	remote        *remoteKeys     // nil unless the keys are fetched
	log           *slog.Logger
	groupWarnings rate.Sometimes // rate-limits warnings about ignored groups
	idp           loginClient
	signIn        bool // the issuer's users can sign in to the gateway

	subjectClaims func(context.Context, *Issuer) ([]string, error) // can be nil
	clockOffsets  func() record.ClockOffsets                       // can be nil
}

// logTimeAt converts a time that the issuer states to log time, which the cutoffs of users have.
func (v *verifier) logTimeAt(t time.Time) record.LogTime {
	if v.clockOffsets == nil {
		return record.LogTimeAt(t)
	}
	return v.clockOffsets().LogTimeAt(t)
}

func newVerifier(i Issuer, public string, client *http.Client, log *slog.Logger) (v *verifier, err error) {
	i = i.withDefaults()
	v = &verifier{c: i, public: public, log: log, groupWarnings: rate.Sometimes{Interval: time.Minute}, parser: jwt.NewParser(
		jwt.WithValidMethods(i.Methods),
		jwt.WithIssuer(i.Issuer),
		jwt.WithExpirationRequired(),
		jwt.WithIssuedAt(),
		jwt.WithLeeway(i.Leeway),
		jwt.WithStrictDecoding(),
	)}
	v.idp.http = client
	switch {
	case i.IsGitHub(): // it signs nothing
	case i.JWKS != "":
		if CheckURL(i.JWKS) != nil {
			log.Warn("signing keys are fetched without TLS", "issuer", i.Name, "url", redact.URL(i.JWKS))
		}
		if v.remote, err = newRemoteKeys(i, client, log); err == nil {
			v.keys, err = newKeyfunc(v.remote)
		}
	case len(i.Keys) > 0:
		v.keys, err = fixedKeys(i.Keys)
	case len(i.Secret) == 0:
		if v.remote, err = newRemoteKeys(i, client, log); err == nil {
			v.remote.discover = v.metadata
			v.keys, err = newKeyfunc(v.remote)
		}
	}
	return v, err
}

func fixedKeys(text []byte) (keyfunc.Keyfunc, error) {
	keys, err := ParseKeys(text)
	if err != nil {
		return nil, err
	}
	set, err := newKeySet(keys)
	if err != nil {
		return nil, err
	}
	return newKeyfunc(set)
}

// verify verifies a token whose iss claim names v's issuer.
func (v *verifier) verify(ctx context.Context, token string) (result grant, rejection error) {
	c, err := v.parse(ctx, token)
	defer func() {
		if rejection != nil {
			result.proof = v.proofOf(c, rejection)
		}
	}()
	if err != nil {
		return grant{}, err
	}
	g, err := v.grant(c)
	if err != nil {
		return g, v.attribute(err, c)
	}
	return g, v.addFormerIDs(ctx, c, &g.caller)
}

// parse verifies the signature and the times of a token. It returns the claims if the signature is valid.
func (v *verifier) parse(ctx context.Context, token string) (c claims, err error) {
	t, err := v.parser.ParseWithClaims(token, &c, v.key(ctx))
	if err != nil {
		failure := v.parseFailure(ctx, t, c, err)
		if !errors.Is(err, jwt.ErrTokenInvalidClaims) {
			c = nil // the library validates claims only after the signature
		}
		return c, v.attribute(failure, c)
	}
	return c, nil
}

// grant checks the claims of a token that has a valid signature and has not expired.
func (v *verifier) grant(c claims) (g grant, err error) {
	if g.admin, err = v.admin(c); err == nil && !g.admin {
		g.endpoints, err = v.endpoints(c)
	}
	if err != nil {
		return grant{}, v.audienceError(c, err)
	}
	caller, err := v.caller(c)
	if err != nil {
		return g, rejected(err, reasonClaims, err.Error(), "")
	}
	if g.issued.needsGroup = v.awaitsGroups(v.c.RequireJWT, c); !g.issued.needsGroup && !v.meets(v.c.RequireJWT, c, caller.ClaimedGroups) {
		err := v.c.errRequire(&caller)
		return g, rejected(err, reasonClaims, err.Message, "")
	}
	if raw, _ := c.find(v.c.Groups); v.c.Groups != "" {
		g.issued.lacksGroups = raw == nil || string(raw) == "null"
	}
	caller.OpenIssuer = v.c.opensJWTs()
	if c.textAt("sub") != caller.Principal.Subject { // Okta's access tokens have the address there, unlike its ID tokens
		caller.Identity.Account = v.accountOf(c, caller.ClientID)
	}
	if err = v.checkScopes(caller, g.admin); err == nil {
		g.caller = caller
	}
	if issued, _ := c.GetIssuedAt(); issued != nil {
		g.issued.at = v.logTimeAt(issued.Add(-v.c.Leeway))
	}
	return g, err
}

// admin reports whether a token is for the admin API. It rejects a token that is also for MCP,
// because the MCP client that holds the token could administer the cluster.
func (v *verifier) admin(c claims) (bool, error) {
	if v.c.AdminAudience == "" {
		return false, nil
	}
	audiences, err := c.list("aud")
	if _, named := c["aud"]; err == nil && !named {
		client, _ := c.text("client_id")
		return client == v.c.AdminAudience && marked(c), nil
	}
	if !slices.Contains(audiences, v.c.AdminAudience) {
		return false, nil // endpoints reports any error in the audience
	}
	if _, err := v.endpoints(c); err == nil {
		return false, fault.New(fault.Unauthenticated, "invalid token: its audience (aud) includes both MCP and the admin API, so neither accepts it").
			WithStep(fault.StepConfigureIssuer).
			WithHint("configure the issuer to include the audience %s only in tokens for the admin API", v.c.AdminAudience)
	}
	return true, nil
}

// endpoints returns the endpoint paths that a token is valid for, or nil if it is valid for the
// whole gateway. An audience that is the URL of an endpoint, which the endpoint's metadata
// advertises as the resource (RFC 8707), never grants access to another endpoint, even if it is a
// configured audience.
func (v *verifier) endpoints(c claims) (only []string, err error) {
	if len(v.c.Audiences) == 0 {
		return nil, fault.New(fault.Unauthenticated, "invalid token: this gateway accepts no tokens from %s directly", v.c.Name).WithHint("sign in at the gateway instead")
	}
	audiences, err := c.list("aud")
	if err != nil {
		return nil, fault.New(fault.Unauthenticated, "invalid token: cannot read the aud claim: %v", err)
	}
	if _, named := c["aud"]; !named {
		return nil, v.checkClient(c)
	}
	for _, audience := range audiences {
		path, ours := weburl.Below(v.public, audience)
		switch {
		case ours && endpoint(path) != "":
			listed, selection := listedAt(endpoint(path))
			only = append(only, listed+selection.Path())
		case ours && (path == "" || path == "/"), slices.Contains(v.c.Audiences, audience):
			return nil, nil
		}
	}
	if only == nil {
		return nil, errAudience("this gateway")
	}
	return only, nil
}

// checkClient validates a token that has no aud claim. Amazon Cognito issues such access tokens,
// marks them with token_use, and expects resource servers to check client_id instead.
func (v *verifier) checkClient(c claims) error {
	client, _ := c.text("client_id")
	if !marked(c) {
		return fault.New(fault.Unauthenticated, "invalid token: it has no audience (aud)").
			WithStep(fault.StepConfigure).
			WithHint("configure the issuer to include an audience that is listed in the node's configuration")
	}
	if client == "" || !slices.Contains(v.c.Audiences, client) {
		return fault.New(fault.Unauthenticated, "invalid token: it has no audience (aud), and its client_id %q is not accepted", client).
			WithStep(fault.StepConfigure).
			WithHint("add the app client ID to audience in the node's configuration")
	}
	return nil
}

// marked reports whether a token has the Amazon Cognito marker for access tokens.
func marked(c claims) bool {
	use, _ := c.text("token_use")
	return use == "access"
}

func errAudience(wanted string) error {
	return fault.New(fault.Unauthenticated, "invalid token: it is for another audience").
		WithHint("request a token for %s from the issuer", wanted)
}

// key returns the function that finds the verification key for a token with an allowed algorithm.
// It selects the key by kid only; jwk, jku, x5u and x5c are ignored because an attacker controls
// them.
func (v *verifier) key(ctx context.Context) jwt.Keyfunc {
	return func(t *jwt.Token) (any, error) {
		if v.keys == nil && len(v.c.Secret) == 0 {
			return nil, errors.New("the issuer has no keys")
		}
		if v.keys == nil {
			return v.c.Secret, nil
		}
		if _, named := t.Header["kid"]; !named {
			t.Header["kid"] = "" // otherwise keyfunc tries every key
		}
		key, err := v.keys.KeyfuncCtx(ctx)(t)
		if err != nil {
			return nil, err
		}
		if !fits(t.Method.Alg(), key) {
			return nil, errors.New("the key's type or size does not match the signing method")
		}
		return key, nil
	}
}

// caller returns the caller that the claims of a valid token describe.
func (v *verifier) caller(c claims) (exchange.Caller, error) {
	none := exchange.Caller{}
	if _, bound := c["cnf"]; bound {
		return none, fault.New(fault.Unauthenticated, "the token is bound to a client key (cnf), which this gateway cannot verify").
			WithHint("ask the issuer for a bearer token")
	}
	subject, err := c.text(v.c.Subject)
	if err != nil || subject == "" {
		return none, fault.New(fault.Unauthenticated, "the token has no subject: claim %s is missing or not a string", v.c.Subject).
			WithStep(fault.StepConfigure).
			WithHint("configure the issuer to include the claim, or choose another claim in the node's configuration (claims.subject)")
	}
	principal := record.Principal{Issuer: v.c.PrincipalIssuer(), Subject: subject}
	if err := principal.Validate(); err != nil {
		return none, fault.New(fault.Unauthenticated, "the token's claim %s is not a valid principal: %v", v.c.Subject, err)
	}
	if err := v.checkSubject(subject, c.textAt(emailClaim), c.emailStatus()); err != nil {
		return none, err
	}
	client, err := v.client(c)
	if err != nil {
		return none, err
	}
	scopes, err := c.scopes()
	if err != nil {
		return none, fault.New(fault.Unauthenticated, "cannot read the token's scopes: %v", err)
	}
	expires, err := c.GetExpirationTime()
	if err != nil {
		return none, rejectionError(err)
	}
	groups, wrong, absent := v.groups(c)
	if len(wrong) > 0 {
		v.groupWarnings.Do(func() {
			v.log.Warn("some groups in a token are ignored", "issuer", v.c.Name, "subject", subject, "why", strings.Join(wrong, "; "))
		})
	}
	return exchange.Caller{
		Principal: principal, ClientID: client, Method: MethodJWT, Identity: v.identity(c),
		Expires: expires.Add(v.c.Leeway), Scopes: scopes, ScopeResources: v.scopeResources(c), ClaimedGroups: groups, Remarks: append(wrong, absent...),
	}, nil
}

// Claims that name the OAuth client, in order of preference.
var (
	standardClientClaims = []string{"azp", "client_id"} // OpenID Connect, RFC 9068
	// Okta, Entra ID v1.0, older Keycloak service accounts, FusionAuth
	vendorClientClaims = []string{"cid", "appid", "clientId", "applicationId"}
)

// client returns the ID of the OAuth client, or "" if no claim names the client.
func (v *verifier) client(c claims) (string, error) {
	names, fallbacks := standardClientClaims, vendorClientClaims
	if v.c.Client != "" {
		names, fallbacks = []string{v.c.Client}, nil
	}
	for _, name := range names {
		client, err := c.clientID(name)
		if err != nil {
			return "", fault.New(fault.Unauthenticated, "the token's claim %s is not a valid client ID: %v", name, err)
		}
		if client != "" {
			return client, nil
		}
	}
	// Another issuer can use these names for other data, so an invalid value is not an error.
	for _, name := range fallbacks {
		if client, err := c.clientID(name); err == nil && client != "" {
			return client, nil
		}
	}
	return "", nil
}

// clientID returns the client ID in the claim at path, or "" if there is no such claim.
func (c claims) clientID(path string) (string, error) {
	raw, _ := c.find(path)
	if raw == nil {
		return "", nil
	}
	client, err := claims{path: raw}.text(path)
	if err == nil && client != "" {
		err = record.ValidText(path, client, record.MaxClientID)
	}
	return client, err
}

// rejectionError converts an error from the JWT library to an error for the client. If the
// signature does not verify, the error says nothing about the claims.
func rejectionError(err error) error {
	if unavailable, ok := errors.AsType[*fault.Error](err); ok && unavailable.Kind == fault.Unavailable {
		return unavailable
	}
	if !errors.Is(err, jwt.ErrTokenInvalidClaims) {
		return fault.New(fault.Unauthenticated, "invalid token: signature verification failed: %w", err).
			WithHint("request a new token from the issuer")
	}
	what, hint := "a claim is missing or of the wrong type", "the token must have the claims iss, sub, aud and exp"
	switch {
	case errors.Is(err, jwt.ErrTokenExpired):
		what, hint = "it has expired", "request a new token from the issuer"
	case errors.Is(err, jwt.ErrTokenNotValidYet), errors.Is(err, jwt.ErrTokenUsedBeforeIssued):
		what, hint = "it is not valid yet", "check that the clocks of the issuer and this node agree"
	}
	return fault.New(fault.Unauthenticated, "invalid token: %s: %w", what, err).WithHint("%s", hint)
}

// issuerOf returns the unverified iss claim of a JWT, and rejects malformed or unsupported tokens.
// The JWT library parses the header and claims again later. Duplicate names are rejected here,
// because the library would use the last value where another parser uses the first.
func issuerOf(token string) (string, error) { return issuerOfType(token, "an access token", types) }

// issuerOfType is like issuerOf, for the named kind of token with one of the given typ values.
func issuerOfType(token, kind string, types []string) (string, error) {
	bad := func(format string, args ...any) error {
		return fault.New(fault.Unauthenticated, "invalid token: "+format, args...).WithHint("request a new token from the issuer")
	}
	parts := strings.SplitN(token, ".", 4)
	if len(parts) != 3 {
		return "", bad("it does not have the three parts of a JWT")
	}
	var header struct {
		Algorithm string          `json:"alg"`
		KeyID     *string         `json:"kid"`
		Type      string          `json:"typ"`
		Critical  json.RawMessage `json:"crit"`
		Plain     json.RawMessage `json:"b64"`
		Zip       json.RawMessage `json:"zip"`
	}
	if err := decodeSegment(parts[0], &header); err != nil {
		return "", bad("cannot read its header: %w", err)
	}
	switch {
	case header.Critical != nil || header.Plain != nil || header.Zip != nil:
		return "", bad("its header requires an unsupported extension")
	case !slices.Contains(types, strings.ToLower(header.Type)):
		named := slices.DeleteFunc(slices.Clone(types), func(name string) bool { return name == "" })
		return "", rejected(bad("it is not %s", kind), reasonFormat, "typ "+quoted(header.Type), quoted(named...))
	case header.KeyID != nil && len(*header.KeyID) > maxKeyID:
		return "", bad("the key ID in its header has more than %d bytes", maxKeyID)
	}
	var c claims
	if err := decodeSegment(parts[1], &c); err != nil {
		return "", bad("cannot read its claims: %w", err)
	}
	issuer, err := c.text("iss")
	if err != nil || issuer == "" {
		return "", bad("it has no issuer (iss)")
	}
	return issuer, nil
}

func decodeSegment(segment string, v any) error {
	data, err := base64.RawURLEncoding.Strict().DecodeString(segment)
	if err != nil {
		return err
	}
	return strictjson.Rules{Depth: maxTokenDepth, AllowUnknown: true}.DecodeBytes(data, v)
}

// claims maps the exact names of a JWT's claims to their values. Decoding rejects duplicate names.
type claims map[string]json.RawMessage

// UnmarshalJSON decodes claims strictly. The JWT library calls it.
func (c *claims) UnmarshalJSON(data []byte) error {
	return strictjson.Rules{Depth: maxTokenDepth, AllowUnknown: true}.DecodeBytes(data, (*map[string]json.RawMessage)(c))
}

// set adds a claim. value must be a string, a number or a list of strings.
func (c claims) set(name string, value any) {
	c[name], _ = json.Marshal(value) // those always encode
}

// text returns the value of a string claim, or "" if the claim is absent.
func (c claims) text(name string) (string, error) {
	raw, ok := c[name]
	if !ok {
		return "", nil
	}
	var s *string
	if err := json.Unmarshal(raw, &s); err != nil || s == nil {
		return "", errNotText
	}
	return *s, nil
}

var (
	errNotText = errors.New("not a string")
	errNotDate = errors.New("not a number of seconds")
)

// list returns the values of a claim that is a string or an array of strings.
func (c claims) list(name string) ([]string, error) {
	raw, ok := c[name]
	if !ok {
		return nil, nil
	}
	if s, err := c.text(name); err == nil {
		return []string{s}, nil
	}
	var list []*string
	if err := json.Unmarshal(raw, &list); err != nil || list == nil {
		return nil, errNotText
	}
	texts := make([]string, len(list))
	for i, s := range list {
		if s == nil {
			return nil, errNotText
		}
		texts[i] = *s
	}
	return texts, nil
}

// maxDate is the last second of the year 9999.
const maxDate = 253402300799

func (c claims) date(name string) (*jwt.NumericDate, error) {
	raw, ok := c[name]
	if !ok {
		return nil, nil
	}
	var seconds *float64
	if err := json.Unmarshal(raw, &seconds); err != nil || seconds == nil || *seconds < 0 || *seconds > maxDate {
		return nil, errors.Join(errNotDate, jwt.ErrInvalidType)
	}
	whole, fraction := math.Modf(*seconds)
	return jwt.NewNumericDate(time.Unix(int64(whole), int64(fraction*float64(time.Second)))), nil
}

// The following methods implement jwt.Claims.

func (c claims) GetExpirationTime() (*jwt.NumericDate, error) { return c.date("exp") }
func (c claims) GetIssuedAt() (*jwt.NumericDate, error)       { return c.date("iat") }
func (c claims) GetNotBefore() (*jwt.NumericDate, error)      { return c.date("nbf") }
func (c claims) GetIssuer() (string, error)                   { return c.text("iss") }
func (c claims) GetSubject() (string, error)                  { return c.text("sub") }

func (c claims) GetAudience() (jwt.ClaimStrings, error) {
	list, err := c.list("aud")
	return list, err
}
