package oauth

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

const (
	// MaxTokenBytes is the maximum size of a token.
	MaxTokenBytes = 16 << 10

	maxResponseBytes = 1 << 20
	maxLifetime      = 10 * 365 * 24 * time.Hour
)

// Client authentication methods (RFC 7591, section 2).
const (
	AuthNone  = "none"
	AuthBasic = "client_secret_basic"
	AuthPost  = "client_secret_post"
)

// A Client identifies the gateway to a provider.
type Client struct {
	ID, Secret string
	AuthMethod string
	Asserter   Asserter // replaces Secret; see AssertionMethods
	Issuer     string   // the provider's identifier, if it is known; only for an Asserter
}

// A Token is the response of a token endpoint.
type Token struct {
	Access, Type string
	Refresh      string        // "" if none was issued
	ID           string        // the OpenID Connect ID token, or ""
	IssuedType   string        // of Access after a token exchange (RFC 8693), or ""
	Scope        string        // the granted scopes, or "" if the response does not list them
	Lifetime     time.Duration // of Access; 0 if unknown

	RefreshLifetime time.Duration // how long Refresh can stay unused; 0 if unknown or unlimited
}

// Check returns an error unless the access token can be sent as a bearer token.
func (t *Token) Check() error {
	// Providers give bearer tokens many names, so the server decides about any type that needs no proof of possession.
	switch strings.ToLower(t.Type) {
	case "dpop", "pop", "mac", "n_a":
		return fmt.Errorf("the token endpoint returned a token of type %.40q, but only Bearer is supported", t.Type)
	}
	if t.Access == "" || len(t.Access) > MaxTokenBytes || strings.ContainsFunc(t.Access, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return errors.New("the token endpoint returned a token that cannot be sent in a header")
	}
	return nil
}

// RequestToken sends one request to a token endpoint. If the endpoint responds without an access
// token, the error is an *Error, and the Token still holds any refresh token of the response.
//
// The client of package oauth2 is not used. It can send a refresh token twice, and it fails on
// responses that providers send, such as an expires_in of 3600.0.
func RequestToken(ctx context.Context, client *http.Client, endpoint string, as Client, form url.Values) (Token, error) {
	form = maps.Clone(form)
	status, header, body, err := post(ctx, client, endpoint, as, form)
	if err != nil {
		return Token{}, err
	}
	fields := responseFields(body)
	if status/100 != 2 || fields.Get("error") != "" {
		e := failureOf(status, body, form)
		e.temporary = e.temporary || header.Get("Retry-After") != ""
		return Token{}, e
	}
	t := Token{
		Access: fields.Get("access_token"), Type: fields.Get("token_type"), Refresh: fields.Get("refresh_token"),
		ID: fields.Get("id_token"), IssuedType: fields.Get("issued_token_type"), Scope: fields.Get("scope"), Lifetime: lifetime(fields, time.Now()),
		RefreshLifetime: lifetime(url.Values{"expires_in": fields["refresh_expires_in"]}, time.Now()),
	}
	switch {
	case t.Access == "" && t.Refresh != "": // the grant is valid, so the next request can succeed
		return t, &Error{Status: status, cause: causeOutage}
	case t.Access == "":
		return t, failureOf(status, body, form)
	}
	return t, nil
}

// errorCode returns code, unless it looks like free text, which could repeat a secret.
func errorCode(code string) string {
	if len(code) > 64 || strings.ContainsFunc(code, func(r rune) bool { return r != '_' && (r|0x20 < 'a' || r|0x20 > 'z') }) {
		return "unrecognized_error"
	}
	return code
}

// Revoke asks a provider to revoke a token (RFC 7009). hint is access_token or refresh_token.
// ClientRejected recognizes the error for a rejected client.
func Revoke(ctx context.Context, client *http.Client, endpoint string, as Client, token, hint string) error {
	form := url.Values{"token": {token}, "token_type_hint": {hint}}
	status, _, body, err := post(ctx, client, endpoint, as, form)
	if err != nil || status/100 == 2 {
		return err
	}
	e := failureOf(status, body, form)
	text := withReason(fmt.Sprintf("the revocation endpoint responded with HTTP %d", status), e.reason)
	if ClientRejected(e) {
		return fmt.Errorf("%s: %w", text, errClientRejected)
	}
	return errors.New(text)
}

// post sends a form with client authentication, and returns the response. It adds the client's credentials
// to form, even if a header carries them.
func post(ctx context.Context, client *http.Client, endpoint string, as Client, form url.Values) (status int, header http.Header, body []byte, err error) {
	if as.AuthMethod != AuthBasic {
		form.Set("client_id", as.ID)
	}
	if as.AuthMethod == AuthPost {
		form.Set("client_secret", as.Secret)
	}
	if as.Asserter != nil {
		assertion, err := as.assertion(endpoint)
		if err != nil {
			return 0, nil, nil, err
		}
		form.Set("client_assertion_type", assertionType)
		form.Set("client_assertion", assertion)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return 0, nil, nil, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	if as.AuthMethod == AuthBasic {
		req.SetBasicAuth(url.QueryEscape(as.ID), url.QueryEscape(as.Secret))
		form["client_secret"] = []string{as.Secret, strings.TrimPrefix(req.Header.Get("Authorization"), "Basic ")}
	}
	res, err := client.Do(req)
	if err != nil {
		return 0, nil, nil, err
	}
	defer res.Body.Close()
	body, err = io.ReadAll(io.LimitReader(res.Body, maxResponseBytes))
	return res.StatusCode, res.Header, body, err
}

// expiryLayouts are the date formats of expires_on and expires_at. Azure App Service uses the last two.
var expiryLayouts = []string{time.RFC3339, "1/2/2006 15:04:05 -07:00", "1/2/2006 3:04:05 PM -07:00"}

// responseFields returns the strings and numbers in a JSON or form-encoded body. The content type
// is ignored, because endpoints mislabel both encodings.
func responseFields(body []byte) url.Values {
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\xef\xbb\xbf")))
	if !bytes.HasPrefix(body, []byte("{")) {
		fields, _ := url.ParseQuery(string(body)) // returns the valid pairs even with an error
		return fields
	}
	object, _, err := strictjson.Rules{}.Mend(body, strictjson.MendStructure)
	if err != nil {
		return nil
	}
	return objectFields(object)
}

func objectFields(object []byte) url.Values {
	fields := make(url.Values)
	var nested url.Values
	for m := range strictjson.Members(object) {
		name, _ := strictjson.Text(m.Name)
		if text, ok := strictjson.Text(m.Value); ok {
			fields.Set(name, text)
		} else if positive(string(m.Value)) > 0 {
			fields.Set(name, string(m.Value))
		} else if name == "authed_user" && m.Value[0] == '{' {
			nested = objectFields(m.Value)
		}
	}
	if nested.Get("access_token") != "" { // Slack puts the user's token here, and a bot's token outside
		return nested
	}
	return fields
}

// lifetime returns how long a token is valid, or 0 if the response has no time in the future. A
// duration is preferred to a date, because it does not depend on the endpoint's clock.
func lifetime(fields url.Values, now time.Time) time.Duration {
	seconds := positive(fields.Get("expires_in"))
	if date := cmp.Or(fields.Get("expires_on"), fields.Get("expires_at")); seconds == 0 {
		unix := positive(date)
		if unix > 1e11 { // as seconds, this would be after the year 5000
			unix /= 1000
		}
		for _, layout := range expiryLayouts {
			if t, err := time.Parse(layout, date); err == nil {
				unix = float64(t.Unix())
			}
		}
		seconds = unix - float64(now.Unix())
	}
	if seconds <= 0 {
		return 0
	}
	return time.Duration(min(seconds, maxLifetime.Seconds()) * float64(time.Second))
}

// positive returns the number in text if it is greater than 0, and 0 otherwise.
func positive(text string) float64 {
	if n, err := strconv.ParseFloat(strings.TrimSpace(text), 64); err == nil && n > 0 {
		return n
	}
	return 0
}
