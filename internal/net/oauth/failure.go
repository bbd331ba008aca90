package oauth

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// This file classifies the failures of token requests. Outages are listed, and every other failure
// rejects either the gateway's client or the grant.

// An Error is a response of a token endpoint that contains no access token.
type Error struct {
	Status int
	Code   string // "" if the response has no error code

	reason    string // see providerReason
	algorithm string // of the client assertion, if there was one
	cause     cause
	described cause // according to the words of error_description
	temporary bool  // the response says that a later attempt can succeed
}

func (e *Error) Error() string {
	text := fmt.Sprintf("the token endpoint rejected the request with %q (HTTP %d)", e.Code, e.Status)
	switch {
	case e.Code == "" && e.cause == causeClient:
		text = fmt.Sprintf("the token endpoint rejected the client (HTTP %d)", e.Status)
	case e.Code == "":
		text = fmt.Sprintf("the token endpoint responded with HTTP %d and no token", e.Status)
	}
	if text = withReason(text, e.reason); e.algorithm != "" && e.likelyCause() == causeClient {
		text += fmt.Sprintf("; the client assertion has the algorithm %.10s", e.algorithm)
	}
	return text
}

// A cause is the reason why a token request failed.
type cause int

const (
	causeUnclear cause = iota // a rejection that does not name its object; see Prober
	causeOutage
	causeClient
	causeGrant
	causeEither // only of a description
)

// codeCauses lists the error codes that have one meaning at every provider. unauthorized_client is
// absent: Keycloak sends it for a wrong secret, and Atlassian for a dead refresh token.
var codeCauses = map[string]cause{
	"temporarily_unavailable": causeOutage, "server_error": causeOutage, "slow_down": causeOutage,
	"ratelimited": causeOutage, "service_unavailable": causeOutage, "request_timeout": causeOutage, // Slack
	"internal_error": causeOutage, "fatal_error": causeOutage, // Slack

	"invalid_client":               causeClient,
	"incorrect_client_credentials": causeClient,                                   // GitHub
	"invalid_client_id":            causeClient, "bad_client_secret": causeClient, // Slack

	"invalid_grant":     causeGrant,
	"bad_refresh_token": causeGrant, "bad_verification_code": causeGrant, // GitHub
	"invalid_refresh_token": causeGrant, "token_revoked": causeGrant, "token_expired": causeGrant, // Slack
	"token_inactive":       causeGrant,                                                               // Hydra
	"interaction_required": causeGrant, "login_required": causeGrant, "consent_required": causeGrant, // Entra
}

// IsOutageStatus reports whether an HTTP status means that the server did not decide the request.
func IsOutageStatus(status int) bool {
	return status >= 500 || slices.Contains([]int{
		http.StatusProxyAuthRequired, http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusTooEarly, http.StatusTooManyRequests,
	}, status)
}

// isOAuthStatus reports whether RFC 6749 allows status for an error of a token endpoint.
func isOAuthStatus(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusUnauthorized
}

// isProxyPage reports whether a response without an error code comes from a proxy or a firewall.
func isProxyPage(status int, body []byte) bool {
	body = bytes.TrimSpace(body)
	switch {
	case status/100 == 3, status == http.StatusNotFound, status == http.StatusMethodNotAllowed, bytes.HasPrefix(body, []byte("<")):
		return true
	case len(body) == 0:
		return status/100 == 2
	}
	return !isOAuthStatus(status) && !json.Valid(body)
}

var (
	// incidental matches the name of a flow, and the owner of a grant, as in "issued to another client".
	incidental  = regexp.MustCompile(`(refresh.token|authorization.code).? (grant|flow)|grant.type\W*\w*|\b(to|for) (\w+ ){0,2}(client|application)`)
	clientWords = regexp.MustCompile(`secret|client|application`)
	grantWords  = regexp.MustCompile(`token|code`)

	// withdrawal matches a user's decision, whatever else the description names.
	withdrawal = regexp.MustCompile(`\buser (has )?(revoked|removed|withdrew|withdrawn)\b|\b(revoked|removed|withdrawn) by (the )?user\b`)
)

// describedCause returns the party that the description in an error response names. It does not
// interpret the sentence, so a description that names both parties is causeEither.
func describedCause(body []byte) cause {
	var response struct {
		Description string `json:"error_description"`
	}
	_ = json.Unmarshal(body, &response) // a description is optional
	text := incidental.ReplaceAllString(strings.ToLower(response.Description), "")
	switch client, grant := clientWords.MatchString(text), grantWords.MatchString(text); {
	case withdrawal.MatchString(text):
		return causeGrant
	case client && grant:
		return causeEither
	case client:
		return causeClient
	case grant:
		return causeGrant
	}
	return causeUnclear
}

// failureOf returns the error for a response without an access token. sent is the request's form.
func failureOf(status int, body []byte, sent url.Values) *Error {
	fields := responseFields(body)
	code := fields.Get("error")
	e := &Error{
		Status: status, Code: errorCode(code), cause: codeCauses[code], described: describedCause(body),
		reason: providerReason(fields, sent), algorithm: jwtPart(sent.Get("client_assertion"), 0).Get("alg"),
	}
	e.temporary = code == "temporarily_unavailable" || code == "service_unavailable" || code == "request_timeout"
	if IsOutageStatus(status) || code == "" && isProxyPage(status, body) {
		e.cause = causeOutage
	}
	return e
}

// likelyCause returns the cause of e, or the most likely cause if the response is unclear.
func (e *Error) likelyCause() cause {
	switch {
	case e.cause != causeUnclear:
		return e.cause
	case e.Code == "" && !isOAuthStatus(e.Status): // an API gateway without a route
		return causeOutage
	case e.Status == http.StatusUnauthorized, e.Code == "unauthorized_client":
		return causeClient
	}
	return causeGrant
}

var errClientRejected = errors.New("it rejects the client")

func causeOf(err error) cause {
	if errors.Is(err, errClientRejected) || errors.Is(err, ErrNoAssertion) {
		return causeClient
	}
	if errors.Is(err, ErrUserRejected) {
		return causeGrant
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.likelyCause()
	}
	return causeOutage
}

// GrantRejected reports whether err means that a code or a refresh token will never work again.
func GrantRejected(err error) bool { return causeOf(err) == causeGrant }

// ClientRejected reports whether err means that the provider does not accept the client, or that the
// client cannot authenticate.
func ClientRejected(err error) bool { return causeOf(err) == causeClient }

// ClientAccepted reports whether err is nil, or shows that the provider has rejected only the grant.
func ClientAccepted(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return err == nil || ok && e.cause == causeGrant
}

// Decided reports whether err is a response of a token endpoint that does not report an outage. Its
// cause can still be unknown.
func Decided(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && !e.temporary && !IsOutageStatus(e.Status) && codeCauses[e.Code] != causeOutage
}

// WithholdsOfflineAccess reports whether a login that requested OfflineAccess may have failed with err because
// of that scope. Keycloak rejects the code of a user who lacks the role offline_access.
func WithholdsOfflineAccess(err error) bool {
	var code, reason string
	if e, ok := errors.AsType[*Error](err); ok {
		code, reason = e.Code, e.reason
	} else if e, ok := errors.AsType[*DeniedError](err); ok {
		code, reason = e.Code, e.Description
	}
	return code == "invalid_scope" || code == "not_allowed" || strings.Contains(strings.ToLower(reason), "offline")
}
