package auth

import (
	"testing"
	"time"
)

func TestATokenChangeEvictsOnlyThatToken(t *testing.T) {
	var c cache
	changed, other, jwt := tokenSum{1}, tokenSum{1, 1}, tokenSum{2}
	c.put(0, changed, grant{token: "changed"})
	c.put(0, other, grant{token: "other"})
	c.put(0, jwt, grant{})
	c.evictToken("changed")
	c.put(0, changed, grant{token: "changed"}) // read before the change
	for sum, want := range map[tokenSum]bool{changed: false, other: true, jwt: true} {
		if _, got := c.get(sum, time.Now()); got != want {
			t.Errorf("token %x is cached: %v, want %v", sum[:2], got, want)
		}
	}
}
