package dispatch

import (
	"net/http"

	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// correctOutcome makes the audited result of a failed request agree with its receipt, regardless of the kind
// of its error.
func (r *round) correctOutcome() {
	switch o := &r.target.of.Outcome; {
	case r.target.Started() && o.Result == exchange.Refused:
		o.Result = exchange.Lost
	case !r.target.Started() && o.Result == exchange.Lost:
		o.Result = exchange.Refused
	case o.Result == exchange.Lost && r.from == unsent && !r.by.AtMostOnce && objectsToRequest(o.UpstreamStatus):
		o.Result = exchange.Failed // which does not state that the call did not run
	}
}

// objectsToRequest reports whether an HTTP status is about the request, as opposed to a timeout, a lost
// session or a token that can have ended during the call.
func objectsToRequest(status int) bool {
	switch status {
	case http.StatusUnauthorized, http.StatusNotFound, http.StatusRequestTimeout, http.StatusGone:
		return false
	}
	return status/100 == 4
}
