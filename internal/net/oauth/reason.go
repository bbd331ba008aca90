package oauth

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// Limits on a provider's reason, in bytes.
const (
	maxReason      = 240
	maxReasonInput = 4 * MaxTokenBytes // a description can repeat the request
)

// publicParams lists the parameters of a request whose values are not secret.
var publicParams = []string{
	"audience", "client_assertion_type", "client_id", "grant_type", "redirect_uri", "requested_token_type", "requested_token_use",
	"resource", "scope", "subject_token_type", "token_type_hint",
}

// providerReason returns the explanation in a provider's error response as one short line, or "". It replaces
// the secrets in sent, their parts and their encodings, and any other text that looks like a secret. No other
// function shows a provider's text.
func providerReason(response, sent url.Values) string {
	var secrets redact.Values
	for name, values := range sent {
		for i := 0; i < len(values) && !slices.Contains(publicParams, name); i++ {
			secrets.AddVariable(strings.ToUpper(name), values[i])
		}
	}
	text := cmp.Or(response.Get("error_description"), response.Get("errorSummary"), response.Get("message")) // Okta and Auth0 also use these
	text = secrets.Line(strings.Join(strings.Fields(safetext.Truncate(text, maxReasonInput, "")), " "))
	return safetext.Truncate(safetext.Escape(text), maxReason, "…")
}

// withReason appends a result of providerReason to text.
func withReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}

// jwtPart returns the unverified strings and numbers in the header (0) or the claims (1) of a JWT, or nil.
func jwtPart(token string, n int) url.Values {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return nil
	}
	text, _ := base64.RawURLEncoding.DecodeString(parts[n]) // an invalid part has no fields
	return responseFields(text)
}
