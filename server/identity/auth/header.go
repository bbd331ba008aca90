package auth

import (
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// HeaderAPIKey carries the token of an MCP client that cannot set Authorization. The name is in
// the canonical form of net/http.
const HeaderAPIKey = "X-Api-Key"

// ClientToken returns the token of a request to the MCP listener. If Authorization has the Bearer
// scheme, ClientToken ignores X-API-Key, which can hold the key of a proxy in front of the node.
func ClientToken(h http.Header) (string, error) {
	keys := h[HeaderAPIKey]
	if len(keys) == 0 || slices.ContainsFunc(h["Authorization"], isBearer) {
		return Bearer(h)
	}
	token := keys[0]
	if isBearer(token) {
		_, token, _ = strings.Cut(token, " ")
	}
	if token = strings.TrimSpace(token); token == "" || len(keys) > 1 {
		return "", fault.New(fault.Unauthenticated, "invalid X-API-Key header: must contain exactly one token").
			WithHint("send X-API-Key: TOKEN once, or send Authorization: Bearer TOKEN")
	}
	return token, nil
}

func isBearer(value string) bool {
	scheme, _, _ := strings.Cut(value, " ")
	return strings.EqualFold(scheme, "Bearer")
}
