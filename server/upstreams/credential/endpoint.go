package credential

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// styles caches the client authentication style of each token endpoint. RFC 6749 requires every
// endpoint to accept HTTP Basic, but many accept the secret only in the body. Trying both styles
// each time would cause a failed login before each token, and providers lock clients out for that.
type styles struct {
	mu         sync.Mutex
	byEndpoint map[string]string // by endpoint URL and first style; at most maxKnown entries
}

func newStyles() styles { return styles{byEndpoint: make(map[string]string)} }

// toTry returns the styles to try, in order: the style that last worked, or else all.
func (s *styles) toTry(endpoint string, all []string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if style, ok := s.byEndpoint[endpoint]; ok {
		return []string{style}
	}
	return all
}

// update caches style if the login succeeded. Otherwise it evicts the endpoint, so that all styles
// are tried again.
func (s *styles) update(endpoint string, style string, told login) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case told != loggedIn:
		delete(s.byEndpoint, endpoint)
	case len(s.byEndpoint) < maxKnown || s.byEndpoint[endpoint] != "":
		s.byEndpoint[endpoint] = style
	}
}

// login is what a response reveals about client authentication. Higher values are more informative.
type login int

const (
	unclear login = iota
	loginRejected
	loggedIn
)

// loginOf classifies the error from a token request.
func loginOf(err error) login {
	if err == nil {
		return loggedIn
	}
	e, ok := errors.AsType[*oauth.Error](err)
	if !ok {
		return unclear
	}
	switch e.Code {
	case "invalid_client":
		return loginRejected
	case "invalid_scope", "invalid_target", "unauthorized_client", "unsupported_grant_type", "access_denied":
		return loggedIn // the endpoint checks these only after authentication
	default:
		return unclear
	}
}

// requestToken requests a token, trying each authentication style in turn. If all fail, it returns
// the most informative error, because an attempt with the wrong style always fails.
func (c *Credentials) requestToken(ctx context.Context, rec *record.Credential, as oauth.Client, all []string, form url.Values) (token oauth.Token, err error) {
	client := &http.Client{
		Transport: c.transport,
		Timeout:   endpointTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return errors.New("the token endpoint responded with a redirect, which would send the client secret to another address")
		},
	}
	endpoint := rec.TokenURL + " " + all[0] // clients with secrets and with keys can share a URL
	for _, as.AuthMethod = range c.styles.toTry(endpoint, all) {
		t, failed := oauth.RequestToken(ctx, client, rec.TokenURL, as, form)
		told := loginOf(failed)
		if _, answered := errors.AsType[*oauth.Error](failed); failed != nil && !answered {
			return token, failed // the endpoint is unreachable, so another style cannot help
		}
		c.styles.update(endpoint, as.AuthMethod, told)
		if told == loggedIn {
			return t, failed
		}
		if err == nil || told > loginOf(err) {
			err = failed
		}
	}
	return token, err
}

// request fetches an access token for rec with the client credentials grant (RFC 6749, section 4.4).
// ends is when to stop using the token, shortly before it expires.
func (c *Credentials) request(ctx context.Context, rec *record.Credential) (access string, ends time.Time, err error) {
	as, methods, err := c.clientOf(rec)
	if err != nil {
		return "", ends, err
	}
	asked := time.Now()
	form := url.Values{"grant_type": {"client_credentials"}}
	if len(rec.Scopes) > 0 {
		form.Set("scope", strings.Join(rec.Scopes, " "))
	}
	if rec.Resource != "" { // resource is from RFC 8707; Auth0 and others use audience
		form.Set("resource", rec.Resource)
		form.Set("audience", rec.Resource)
	}
	token, err := c.requestToken(ctx, rec, as, methods, form)
	if e, ok := errors.AsType[*oauth.Error](err); ok && e.Code == "invalid_request" && rec.Resource != "" {
		// Some endpoints accept only registered audiences, but any resource.
		form.Del("audience")
		token, err = c.requestToken(ctx, rec, as, methods, form)
	}
	if err != nil {
		return "", ends, rejectionOf(err, rec)
	}
	if err := token.Check(); err != nil {
		return "", ends, fault.New(fault.Unreachable, "%v", err)
	}
	return token.Access, usedUntil(asked, token.Lifetime), nil
}

// rejectionOf converts the error from a token request to an error with a hint.
func rejectionOf(err error, rec *record.Credential) error {
	if errors.Is(err, oauth.ErrNoAssertion) {
		return fault.New(fault.Unavailable, "%v", err).
			WithStep(fault.StepConfigure).
			WithHint("an administrator can check the token file with mcpraft doctor on every node")
	}
	e, ok := errors.AsType[*oauth.Error](err)
	if !ok {
		return fault.New(fault.Unreachable, "cannot reach the token endpoint: %v", oauth.Reason(err))
	}
	refused := fault.New(fault.Unreachable, "%v", e)
	switch e.Code {
	case "":
		return refused.WithHint("check its address: mcpraft credentials show %s", rec.Name)
	case "invalid_client":
		return refused.WithHint("check the client ID %q and %s", rec.ClientID, proofHint(rec))
	case "invalid_scope":
		return refused.WithHint("check the scopes: %q", rec.Scopes)
	case "access_denied", "invalid_target":
		return refused.WithHint("check the resource (--resource, which is also sent as the audience): %q", rec.Resource)
	default:
		return refused
	}
}

// proofHint names what to check if the endpoint rejects the client of rec.
func proofHint(rec *record.Credential) string {
	const check = "that the provider has its public key and accepts that algorithm"
	switch {
	case rec.ClientAssertion != "":
		return "that the provider trusts the token of upstreams.client_assertions." + rec.ClientAssertion + ", which may have expired"
	case rec.AuthMethod == "":
		return "its secret, which may have expired"
	case rec.CertificateExpires != 0 && time.Now().After(rec.CertificateExpires.Time()):
		return "replace its certificate, which has expired"
	case rec.Issuer == "":
		return check + "; if the provider requires its issuer URL as the audience, add --issuer"
	}
	return check
}
