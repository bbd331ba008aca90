package frontend

import (
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// scimTimeout leaves time for the response after the largest change to a group.
const scimTimeout = 3 * time.Minute

// A SCIMHandler serves a request for a path below /scim/ISSUER/v2, and returns the HTTP status. It limits
// the body itself, and calls authenticated when the request has presented a valid token.
type SCIMHandler func(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request, authenticated func(record.Principal)) int

func isSCIM(path string) bool {
	rest, ok := strings.CutPrefix(path, "/scim/")
	_, rest, _ = strings.Cut(rest, "/")
	return ok && (rest == "v2" || strings.HasPrefix(rest, "v2/"))
}

// serveSCIM takes none of the limits that MCP clients share, so that their load cannot delay a deactivation.
func (v *requestState) serveSCIM() {
	v.deadline(scimTimeout)
	v.status = v.f.c.SCIM(v.w, v.r, v.path, &v.request, func(actor record.Principal) {
		holder := capacity.Holder{User: capacity.User(actor), Separate: true}
		if v.useConnection() != nil || v.conn.Assign(holder) != nil {
			return // the connection serves this request, and then closes
		}
		v.f.unauthenticated.markAuthenticated(v.r)
		if !v.f.closesConnections() {
			delete(v.w.Header(), "Connection")
		}
	})
	if v.r.ProtoMajor == 1 && (v.status == http.StatusRequestEntityTooLarge || v.status == http.StatusTooManyRequests) {
		v.discardBody()
	}
}
