package oauth

import (
	"testing"
	"time"
)

func TestTokenLifetime(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC) // 1893585600
	for body, want := range map[string]time.Duration{
		`{"expires_in":3600}`:                          time.Hour,
		`{"expires_in":"3600"}`:                        time.Hour,
		`{"expires_in":3600.0}`:                        time.Hour,
		`{"expires_in":3.6e3,"expires_on":1893585660}`: time.Hour,
		`{"expires_in":1e300}`:                         maxLifetime,
		`{"expires_in":0}`:                             0,
		`{"expires_in":-1}`:                            0,
		`{"expires_in":null}`:                          0,
		`{"expires_in":"NaN"}`:                         0,
		`{}`:                                           0,
		`{"expires_in":"","expires_on":"1893589200"}`:  time.Hour,
		`{"expires_at":1893589200000}`:                 time.Hour,
		`{"expires_at":"2030-01-02T13:00:00Z"}`:        time.Hour,
		`{"expires_on":"1/2/2030 1:00:00 PM +00:00"}`:  time.Hour,
		`{"expires_on":"01/02/2030 13:00:00 +00:00"}`:  time.Hour,
		`{"expires_on":1}`:                             0,
		`access_token=t&expires_in=3600.0`:             time.Hour,
	} {
		got := lifetime(responseFields([]byte(body)), now)
		if got != want {
			t.Errorf("%s is valid for %v, want %v", body, got, want)
		}
	}
}
