package frontend

import (
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Headers of draft-ietf-httpapi-ratelimit-headers-11, in canonical form.
const (
	headerLimit       = "Ratelimit"
	headerLimitPolicy = "Ratelimit-Policy"
)

// setLimitHeaders sets the rate limit headers for the limit that is closest to exhaustion, if more
// than half of it is used. A batch whose response is an event stream has no such headers.
func (v *requestState) setLimitHeaders() {
	var near *exchange.Limit
	for _, m := range v.messages {
		if l := &m.Limit; l.Name != "" && (near == nil || closerToLimit(l, near)) {
			near = l
		}
	}
	if near == nil || !near.Refused && 2*near.Left >= near.Limit {
		return
	}
	h := v.w.Header()
	// The name of a limit has only letters, digits and hyphens, so nothing has to be escaped.
	policy := `"` + near.Name + `";q=` + strconv.FormatUint(near.Limit, 10)
	if near.Window%time.Second == 0 {
		policy += ";w=" + strconv.FormatInt(int64(near.Window/time.Second), 10)
	}
	h[headerLimitPolicy] = []string{policy}
	left := near.Left
	if near.Refused {
		left = 0
	}
	reset := strconv.FormatInt(int64((near.Reset+time.Second-1)/time.Second), 10)
	h[headerLimit] = []string{`"` + near.Name + `";r=` + strconv.FormatUint(left, 10) + ";t=" + reset}
	if near.Refused && near.Limit > 0 { // retrying cannot help with a limit of 0
		h["Retry-After"] = []string{reset}
	}
}

// closerToLimit reports whether a is closer to exhaustion than b.
func closerToLimit(a, b *exchange.Limit) bool {
	if a.Refused != b.Refused {
		return a.Refused
	}
	if a.Refused {
		return a.Reset > b.Reset
	}
	return float64(a.Left)*float64(b.Limit) < float64(b.Left)*float64(a.Limit)
}
