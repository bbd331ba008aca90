package oauth

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/oauth2"
)

// A Server holds the metadata of an authorization server (RFC 8414).
type Server struct {
	Issuer       string `json:"issuer"`
	AuthorizeURL string `json:"authorization_endpoint"`
	TokenURL     string `json:"token_endpoint"`
	RegisterURL  string `json:"registration_endpoint"`
	RevokeURL    string `json:"revocation_endpoint"`
	UserInfoURL  string `json:"userinfo_endpoint"`
	KeysURL      string `json:"jwks_uri"`

	Scopes           []string `json:"scopes_supported"`
	AuthMethods      []string `json:"token_endpoint_auth_methods_supported"`
	ChallengeMethods []string `json:"code_challenge_methods_supported"`

	NamesIssuer      bool `json:"authorization_response_iss_parameter_supported"`
	MetadataDocument bool `json:"client_id_metadata_document_supported"`
}

// FetchServer fetches the metadata at address. The caller must check the issuer and the endpoints.
func FetchServer(ctx context.Context, client *http.Client, address string) (*Server, error) {
	s := new(Server)
	return s, fetchJSON(ctx, client, address, s)
}

// ServerMetadataURLs returns the URLs at which an issuer can publish its metadata, in the order
// that the MCP specification requires.
func ServerMetadataURLs(issuer string) []string {
	u, err := url.Parse(issuer)
	if err != nil {
		return []string{issuer}
	}
	origin, path := u.Scheme+"://"+u.Host, strings.TrimSuffix(u.EscapedPath(), "/")
	return slices.Compact([]string{
		origin + "/.well-known/oauth-authorization-server" + path,
		origin + "/.well-known/openid-configuration" + path,
		origin + path + "/.well-known/openid-configuration",
	})
}

// OffersOfflineAccess reports whether the metadata of issuer lists the scope OfflineAccess.
func OffersOfflineAccess(ctx context.Context, client *http.Client, issuer string) bool {
	s, err := findServer(ctx, client, issuer, issuer)
	return err == nil && slices.Contains(s.Scopes, OfflineAccess)
}

// AuthOptions converts parameters of the form NAME=VALUE for an authorization request.
func AuthOptions(params []string) (options []oauth2.AuthCodeOption) {
	for _, param := range params {
		name, value, _ := strings.Cut(param, "=")
		options = append(options, oauth2.SetAuthURLParam(name, value))
	}
	return options
}

// CodeGrant returns the form that redeems an authorization code with PKCE.
func CodeGrant(code, verifier, redirect string) url.Values {
	return url.Values{"grant_type": {"authorization_code"}, "code": {code}, "code_verifier": {verifier}, "redirect_uri": {redirect}}
}

// A Callback describes the authorization response that one login expects.
type Callback struct {
	State       string
	Issuer      string
	NamesIssuer bool // the response must have an iss parameter (RFC 9207)
}

// Code checks the query of an authorization response and returns its code. It checks the state and
// the issuer first, so that only the expected provider can put text in the error.
func (c Callback) Code(query url.Values) (string, error) {
	switch {
	case c.State == "" || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(c.State)) == 0:
		return "", errors.New("the response belongs to a different attempt")
	case query.Has("iss") && query.Get("iss") != c.Issuer:
		return "", fmt.Errorf("the response does not come from %s", c.Issuer)
	case !query.Has("iss") && c.NamesIssuer:
		return "", fmt.Errorf("the response does not name its issuer, although %s always does", c.Issuer)
	case query.Has("error"):
		return "", &DeniedError{Code: query.Get("error"), Description: providerReason(query, url.Values{"state": {c.State}})}
	case query.Get("code") == "":
		return "", errors.New("the response has no authorization code")
	}
	return query.Get("code"), nil
}

// A DeniedError is an authorization response in which the provider reports an error.
type DeniedError struct{ Code, Description string }

func (e *DeniedError) Error() string {
	return withReason(fmt.Sprintf("the provider responded with %.200s", e.Code), e.Description)
}

// IsOutage reports whether the provider did not decide the request.
func (e *DeniedError) IsOutage() bool { return codeCauses[e.Code] == causeOutage }
