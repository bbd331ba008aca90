package router

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheClusterIsAskedOnceForASessionAndAServer(t *testing.T) {
	var u lookups
	if !u.first("s", "files", time.Hour) || u.first("s", "files", time.Hour) || !u.first("s", "mail", time.Hour) || !u.first("t", "files", time.Hour) {
		t.Error("it is not asked once")
	}
}

func TestLookupsDropEndedSessionsAndRetainActiveOnes(t *testing.T) {
	const ttl, sessions = time.Minute, 2 * maxLookups
	for _, test := range []struct {
		interval time.Duration // between new sessions
		limit    int
	}{
		{time.Second, 2 * (60 + 2)},
		{0, maxLookups},
	} {
		synctest.Test(t, func(t *testing.T) {
			var u lookups
			u.first("active", "files", ttl)
			for i := range sessions {
				time.Sleep(test.interval)
				u.first(strconv.Itoa(i), "files", ttl)
				if i%30 == 0 && u.first("active", "files", ttl) {
					t.Fatalf("the active session is looked up again after %d others", i)
				}
				if size := len(u.recent) + len(u.older); size > test.limit {
					t.Fatalf("with a new session every %v: got %d entries, want at most %d", test.interval, size, test.limit)
				}
			}
		})
	}
}
