package auth

import (
	"context"
	"crypto/sha256"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	cacheShards   = 16
	shardBytes    = 2 << 20
	userShare     = 8       // in a full shard, a user with more than 1/userShare of it evicts only that user's tokens
	grantBytes    = 1 << 10 // of a grant and its index entries, without its strings
	subjectBytes  = 96      // of an entry in shard.bound
	sweepInterval = time.Minute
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
	users  map[string][]tokenSum // by grant.user and grant.former, oldest first
	bound  map[string][]tokenSum // by each of grant.subjects
	bytes  int
}

// A grant describes a valid token: its caller and where it can be used.
type grant struct {
	caller    exchange.Caller
	token     string   // name of an API token; "" for other credentials
	user      string   // fsm.UserKey of a user of an identity provider; otherwise ""
	former    []string // like user, for other IDs whose sign-out ends the token
	endpoints []string // allowed MCP endpoint paths; nil means all
	admin     bool     // JWT that is valid only for the admin API
	static    bool     // token from the node's configuration
	login     bool     // login of the console or the CLI, valid for both MCP and the admin API

	proof proof // set only with an error

	subjects []string // see directorySubjects

	issued  issuance
	refresh time.Time // when the cache drops it, so that its user is observed again; zero means never
	bytes   int       // set by put
}

func (g *grant) reaches(endpoint string, only exchange.Selection) bool {
	return g.endpoints == nil || slices.Contains(g.endpoints, endpoint) || slices.Contains(g.endpoints, endpoint+only.Path())
}

func (g *grant) current(now time.Time) bool {
	return (g.caller.Expires.IsZero() || now.Before(g.caller.Expires)) && (g.refresh.IsZero() || now.Before(g.refresh))
}

// size estimates the memory that g retains.
func (g *grant) size() int {
	c := &g.caller
	size := grantBytes + sha256.Size*cap(c.Addresses) + bytecache.Strings(g.user, c.Principal.Subject, c.ClientID)
	for _, list := range [][]string{g.former, g.endpoints, c.Scopes, c.ScopeResources, c.Groups, c.Remarks, c.FormerIDs} {
		size += bytecache.Strings(list...)
	}
	for _, held := range c.Roles {
		size += bytecache.Strings(held.Role) + bytecache.Strings(held.On...)
	}
	for _, creator := range c.Creators {
		size += bytecache.Strings(creator.Issuer, creator.Subject)
	}
	if size += subjectBytes * len(g.subjects); c.GroupsUnknown || c.DirectoryGroups { // otherwise both lists share their memory
		size += bytecache.Strings(c.ClaimedGroups...)
	}
	for i := range c.Inherited {
		size += (&grant{caller: c.Inherited[i]}).size()
	}
	if i := c.Identity; i != nil {
		size += bytecache.Strings(i.Name, i.Username, i.Email, c.Email)
	}
	return size
}

// get returns the cached grant for a token, unless the token has expired.
func (c *cache) get(sum tokenSum, now time.Time) (grant, bool) {
	s := &c.shards[sum[0]%cacheShards]
	s.mu.RLock()
	g, ok := s.grants[sum]
	s.mu.RUnlock()
	return g, ok && g.current(now)
}

// put caches g, unless anything was invalidated after generation was read. In that case g could be
// stale.
func (c *cache) put(generation uint64, sum tokenSum, g grant) {
	g.bytes = g.size()
	s := &c.shards[sum[0]%cacheShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.generation.Load() != generation {
		return
	}
	if s.grants == nil {
		s.grants, s.tokens, s.users = make(map[tokenSum]grant), make(map[string]tokenSum), make(map[string][]tokenSum)
		s.bound = make(map[string][]tokenSum)
	}
	s.remove(sum)
	s.evictToken(g.token) // its previous secret
	limit := bytecache.Scale(shardBytes)
	for victim := range s.grants { // an arbitrary entry
		if s.bytes+g.bytes <= limit {
			break
		}
		if own := s.users[g.user]; len(own)*g.bytes > limit/userShare {
			victim = own[0]
		}
		s.remove(victim)
	}
	if s.bytes+g.bytes > limit {
		return
	}
	if g.token != "" {
		s.tokens[g.token] = sum
	}
	if g.user != "" {
		s.users[g.user] = append(s.users[g.user], sum)
	}
	for _, subject := range g.subjects {
		s.bound[subject] = append(s.bound[subject], sum)
	}
	for _, user := range g.former {
		s.users[user] = append(s.users[user], sum)
	}
	s.grants[sum] = g
	s.bytes += g.bytes
}

// remove removes a grant, if it is cached, and its index entries.
func (s *shard) remove(sum tokenSum) {
	g := s.grants[sum]
	s.bytes -= g.bytes
	delete(s.grants, sum)
	delete(s.tokens, g.token)
	unindex(s.users, g.user, sum)
	for _, user := range g.former {
		unindex(s.users, user, sum)
	}
	for _, subject := range g.subjects {
		unindex(s.bound, subject, sum)
	}
}

func unindex(index map[string][]tokenSum, key string, sum tokenSum) {
	if rest := slices.DeleteFunc(index[key], func(other tokenSum) bool { return other == sum }); len(rest) > 0 {
		index[key] = rest
	} else {
		delete(index, key)
	}
}

// sweep removes expired grants until ctx is done.
func (c *cache) sweep(ctx context.Context) {
	for wait.Sleep(ctx, aligned.Next(sweepInterval)) == nil {
		for i := range c.shards {
			s, now := &c.shards[i], time.Now()
			s.mu.Lock()
			for sum, g := range s.grants {
				if !g.current(now) {
					s.remove(sum)
				}
			}
			s.mu.Unlock()
		}
	}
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
		s.remove(sum)
	}
}

// evictUsers removes all credentials of the given users, and those that depend on the given subjects.
func (c *cache) evictUsers(users map[string]bool, subjects ...string) {
	c.generation.Add(1)
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		for user := range users {
			s.evictAll(s.users, user)
		}
		for _, subject := range subjects {
			s.evictAll(s.bound, subject)
		}
		s.mu.Unlock()
	}
}

func (s *shard) evictAll(index map[string][]tokenSum, key string) {
	own := index[key]
	delete(index, key) // first, so that remove does not change own
	for _, sum := range own {
		s.remove(sum)
	}
}

// clear removes all entries. It blocks no longer than a map access.
func (c *cache) clear() {
	c.generation.Add(1)
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.grants, s.tokens, s.users, s.bound, s.bytes = nil, nil, nil, nil, 0
		s.mu.Unlock()
	}
}
