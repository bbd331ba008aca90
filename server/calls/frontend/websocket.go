package frontend

import (
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// tokenProtocol is the prefix of the subprotocol that carries the token of a browser, which cannot
// set headers.
const tokenProtocol = pipe.Subprotocol + ".auth."

// tokenParameters are query parameter names that commonly hold tokens.
var tokenParameters = []string{"token", "access_token", "authorization", "auth", "bearer", "api_key", "apikey", "key"}

// wantsWebSocket reports whether r requests a WebSocket upgrade.
func wantsWebSocket(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.EqualFold(r.Header.Get("Upgrade"), "websocket")
}

// socketToken returns the token of a WebSocket upgrade request.
func socketToken(r *http.Request) (string, error) {
	for name := range r.URL.Query() {
		if slices.Contains(tokenParameters, strings.ToLower(name)) {
			return "", fault.New(fault.Invalid, "the URL has the parameter %s, but tokens in URLs are not accepted because proxies and browsers log URLs", name).
				WithHint("revoke the token; send a new token as Authorization: Bearer TOKEN, or from a browser as the subprotocol %sTOKEN along with %s", tokenProtocol, pipe.Subprotocol)
		}
	}
	var offered, tokens []string
	for _, line := range r.Header["Sec-Websocket-Protocol"] {
		for name := range strings.SplitSeq(line, ",") {
			name = strings.TrimSpace(name)
			if token, ok := strings.CutPrefix(name, tokenProtocol); ok {
				tokens = append(tokens, token)
			}
			offered = append(offered, name)
		}
	}
	switch {
	case len(offered) > 0 && !slices.Contains(offered, pipe.Subprotocol):
		return "", fault.New(fault.Invalid, "the requested subprotocols do not include %s", pipe.Subprotocol).
			WithHint(`offer it, as in new WebSocket(url, ["%s", "%s" + token])`, pipe.Subprotocol, tokenProtocol)
	case len(tokens)+len(r.Header["Authorization"])+len(r.Header[auth.HeaderAPIKey]) == 0:
		return "", fault.New(fault.Unauthenticated, "the request has no token").
			WithHint("send Authorization: Bearer TOKEN, or from a browser the subprotocol %sTOKEN along with %s", tokenProtocol, pipe.Subprotocol)
	case len(tokens) == 0:
		return auth.ClientToken(r.Header)
	case len(tokens) > 1 || r.Header["Authorization"] != nil:
		return "", fault.New(fault.Unauthenticated, "the request has more than one token").WithHint("send either the Authorization header or one subprotocol %sTOKEN", tokenProtocol)
	}
	return tokens[0], nil
}

// upgrade turns the request into a WebSocket connection and serves it.
func (v *requestState) upgrade() error {
	c, err := v.f.connect(v.admission, v.r, v.conn, transportWebSocket)
	if err != nil {
		return err
	}
	defer c.release()
	wire, err := pipe.Upgrade(v.w, v.r, c.limits())
	if err != nil {
		v.status, v.err = http.StatusBadRequest, fault.New(fault.Invalid, "%v", err)
		return nil
	}
	v.status = http.StatusOK
	c.serve(wire)
	return nil
}
