package outbound

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// LongestDelay is the limit for a caller of RetryAfter that only reports the delay, as of a monthly quota.
const LongestDelay = 366 * 24 * time.Hour

// RetryAfter returns the delay in a Retry-After header, up to limit, or 0 if there is none. A date is
// compared with the Date header, so that the clocks of the server and the node need not agree.
func RetryAfter(header http.Header, limit time.Duration) time.Duration {
	value := strings.TrimSpace(header.Get("Retry-After"))
	if seconds, err := strconv.ParseFloat(value, 64); err == nil && seconds > 0 {
		return time.Duration(min(seconds, limit.Seconds()) * float64(time.Second))
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(max(until.Sub(now), 0), limit)
}
