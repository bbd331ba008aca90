package auth

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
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

func sumOf(user string, n int) tokenSum { return sha256.Sum256(fmt.Append(nil, user, "/", n)) }

// countGrants returns the number of cached grants, and checks the sizes and the indexes.
func countGrants(t *testing.T, c *cache) (n int) {
	t.Helper()
	for i := range c.shards {
		s, bytes, indexed := &c.shards[i], 0, 0
		s.mu.Lock()
		for _, g := range s.grants {
			bytes += g.size()
		}
		for _, own := range s.users {
			indexed += max(len(own), 1)
		}
		if bytes != s.bytes || indexed+len(s.tokens) != len(s.grants) {
			t.Errorf("shard %d counts %d of %d bytes, and indexes %d of %d grants", i, s.bytes, bytes, indexed+len(s.tokens), len(s.grants))
		}
		n += len(s.grants)
		s.mu.Unlock()
	}
	return n
}

func TestTokensAreLimitedInBytes(t *testing.T) {
	const size, others = 12 << 10, 500
	var c cache
	put := func(user string, n int) {
		c.put(c.generation.Load(), sumOf(user, n), grant{user: user, caller: exchange.Caller{Groups: []string{strings.Repeat("g", size)}}})
		if _, ok := c.get(sumOf(user, n), time.Now()); !ok {
			t.Fatalf("the new token %d of %s is not cached", n, user)
		}
	}
	for i := range 2 * others {
		put(fmt.Sprint(i/2), 0)
	}
	for i := range 4000 {
		put("busy", i)
	}
	c.evictUsers(map[string]bool{"busy": true})
	if n := countGrants(t, &c); n != others {
		t.Errorf("one user's tokens left %d of %d other tokens", n, others)
	}
	for i := range 4000 {
		put(fmt.Sprint(i), 1)
	}
	if n := countGrants(t, &c); n*size > cacheShards*shardBytes {
		t.Errorf("%d large tokens are cached", n)
	}
	c.clear()
	countGrants(t, &c)
}

func TestExpiredTokensLeaveAnIdleCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cache
		go c.sweep(t.Context())
		soon := time.Now().Add(time.Second)
		c.put(0, tokenSum{1}, grant{user: "ann", caller: exchange.Caller{Expires: soon}})
		c.put(0, tokenSum{2}, grant{user: "bob", refresh: soon})
		c.put(0, tokenSum{3}, grant{token: "permanent"})
		time.Sleep(sweepInterval + time.Second)
		if n := countGrants(t, &c); n != 1 {
			t.Errorf("%d tokens are cached, want 1", n)
		}
	})
}
