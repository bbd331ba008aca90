package auth

import (
	"crypto/sha256"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/exchange"
)

const (
	cacheShards   = 16
	cachePerShard = 4096 // tokens; a full shard evicts an arbitrary entry
)

type tokenSum = [sha256.Size]byte

// A cache stores the grants of accepted tokens. It is keyed by hash, so a memory dump reveals no
// tokens. Rejected tokens are not cached, because anyone can generate an unlimited number of them.
type cache struct {
	generation atomic.Uint64
	shards     [cacheShards]shard
}

type shard struct {
	mu     sync.RWMutex
	grants map[tokenSum]grant
	tokens map[string]tokenSum   // the API tokens in grants, by name
	users  map[string][]tokenSum // by grant.user
}

// A grant describes a valid token: its caller and where it can be used.
type grant struct {
	caller    exchange.Caller
	token     string   // name of an API token; "" for other credentials
	user      string   // fsm.UserKey of a user of an identity provider; otherwise ""
	endpoints []string // allowed MCP endpoint paths; nil means all
	admin     bool     // JWT that is valid only for the admin API
	static    bool     // token from the node's configuration
	login     bool     // login of the console or the CLI, valid for both MCP and the admin API

	issued  issuance
	refresh time.Time // when the cache drops it, so that its user is observed again; zero means never
}

func (g *grant) reaches(endpoint string) bool {
	return g.endpoints == nil || slices.Contains(g.endpoints, endpoint)
}

// get returns the cached grant for a token, unless the token has expired.
func (c *cache) get(sum tokenSum, now time.Time) (grant, bool) {
	s := &c.shards[sum[0]%cacheShards]
	s.mu.RLock()
	g, ok := s.grants[sum]
	s.mu.RUnlock()
	return g, ok && (g.caller.Expires.IsZero() || now.Before(g.caller.Expires)) && (g.refresh.IsZero() || now.Before(g.refresh))
}

// put caches g, unless anything was invalidated after generation was read. In that case g could be
// stale.
func (c *cache) put(generation uint64, sum tokenSum, g grant) {
	s := &c.shards[sum[0]%cacheShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.generation.Load() != generation {
		return
	}
	if s.grants == nil {
		s.grants, s.tokens, s.users = make(map[tokenSum]grant), make(map[string]tokenSum), make(map[string][]tokenSum)
	}
	if len(s.grants) >= cachePerShard {
		for any, evicted := range s.grants {
			delete(s.grants, any)
			delete(s.tokens, evicted.token)
			s.evictUser(evicted.user)
			break
		}
	}
	if g.token != "" {
		s.evictToken(g.token) // its previous secret
		s.tokens[g.token] = sum
	}
	if _, known := s.grants[sum]; g.user != "" && !known {
		s.users[g.user] = append(s.users[g.user], sum)
	}
	s.grants[sum] = g
}

// evictToken removes the named API token. Other callers stay cached.
func (c *cache) evictToken(name string) {
	c.generation.Add(1)
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.evictToken(name)
		s.mu.Unlock()
	}
}

func (s *shard) evictToken(name string) {
	if sum, ok := s.tokens[name]; ok {
		delete(s.grants, sum)
		delete(s.tokens, name)
	}
}

// evictUsers removes all credentials of the given users.
func (c *cache) evictUsers(users map[string]bool) {
	c.generation.Add(1)
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		for user := range users {
			s.evictUser(user)
		}
		s.mu.Unlock()
	}
}

func (s *shard) evictUser(user string) {
	for _, sum := range s.users[user] {
		delete(s.grants, sum)
	}
	delete(s.users, user)
}

// clear removes all entries. It blocks no longer than a map access.
func (c *cache) clear() {
	c.generation.Add(1)
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.grants, s.tokens, s.users = nil, nil, nil
		s.mu.Unlock()
	}
}
