package upstream

import (
	"context"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// siteFor returns the site for a new session or a stateless request of c. c is nil for a probe of the era.
func (up *upstream) siteFor(ctx context.Context, c *Caller) (*site, error) {
	if up.balancer == nil && c != nil && c.replica != 0 {
		if at := up.sites.find(func(s *site) bool { return s.id == c.replica }); at != nil {
			return at, nil
		}
		return nil, errInstanceLost
	}
	if up.balancer == nil {
		return up.sites.active(), nil
	}
	m, err := up.balancer.choose(ctx, c, false)
	if err != nil {
		return nil, err
	}
	return up.ownSite(m), nil
}

// ownSite returns the site of m with the identity of up.
func (up *upstream) ownSite(m *member) *site {
	if up == up.root {
		return m.site
	}
	return &site{siteState: m.siteState, up: up}
}

// choose returns the replica for c. If stable is set, all nodes return the same replica for as long as
// they see the same replicas. choose waits if none is usable yet.
func (b *balancer) choose(ctx context.Context, c *Caller, stable bool) (*member, error) {
	if c != nil && c.replica != 0 {
		m, err := b.locate(ctx, c.replica)
		if m == nil && err == nil {
			err = errInstanceLost
		}
		return m, err
	}
	var timeout <-chan time.Time
	for {
		set := b.current.Load()
		if m := set.choose(c, stable); m != nil {
			return m, nil
		}
		if !set.pending {
			return nil, b.noReplicaError(set)
		}
		if timeout == nil {
			timeout = time.After(b.up.failoverTimeout())
			b.requestComparison()
		}
		select {
		case <-set.outdated:
		case <-timeout:
			return nil, b.noReplicaError(set)
		case <-b.up.ctx.Done():
			return nil, b.noReplicaError(set)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// noReplicaError explains why no member of set accepts a request.
func (b *balancer) noReplicaError(set *replicaSet) error {
	if failed := slices.Sorted(maps.Keys(set.problems)); len(failed) > 0 {
		return &httpclient.NotSentError{Err: set.problems[failed[0]]}
	}
	alias := b.up.rec.Alias
	return fault.New(fault.Unavailable, "upstream %q has no replica that accepts new calls", alias).
		WithDetail(callcause.Detail, callcause.Unavailable).WithDetail("upstream", alias).
		WithHint("to see its replicas, run: mcpraft upstreams show %s", alias).After(time.Second)
}

// choose returns nil if no member accepts the request. If all that do are failing, it returns one of
// them, so that the caller learns the reason, or finds that it has recovered.
func (s *replicaSet) choose(c *Caller, stable bool) *member {
	var buffer [maxReplicas]*member
	candidates, anyHealthy := buffer[:0], false
	for i := range s.members {
		m := &s.members[i]
		if m.draining() || m.held && c != nil { // a comparison needs the era
			continue
		}
		healthy := !m.failing()
		if healthy && !anyHealthy {
			candidates, anyHealthy = candidates[:0], true
		}
		if healthy == anyHealthy {
			candidates = append(candidates, m)
		}
	}
	switch {
	case len(candidates) == 0:
		return nil
	case c == nil || c.Principal == record.Catalog:
		return candidates[max(0, slices.IndexFunc(candidates, func(m *member) bool { return !m.differs }))]
	case s.weighted:
		url := bestScore(candidates, hashOf(c.Principal.Issuer, c.Principal.Subject), true).position
		candidates = slices.DeleteFunc(candidates, func(m *member) bool { return m.position != url })
	}
	if stable {
		return bestScore(candidates, hashOf(c.Principal.Issuer, c.Principal.Subject, c.Session), false)
	}
	return lessBusyOfTwo(candidates)
}

// hasHealthy reports whether a healthy member accepts new sessions and calls.
func (s *replicaSet) hasHealthy() bool {
	return slices.ContainsFunc(s.members, func(m member) bool { return m.accepts() && !m.failing() })
}

// lessBusyOfTwo compares two random candidates. Nodes that all chose the least busy candidate would
// overload it together. A replica that has just failed loses, because fast failures make it look idle.
func lessBusyOfTwo(candidates []*member) *member {
	n := len(candidates)
	if n == 1 {
		return candidates[0]
	}
	i := rand.N(n)
	x, y := candidates[i], candidates[(i+1+rand.N(n-1))%n]
	if x.health.HasFailures() || !y.health.HasFailures() && y.replica.inFlight.Load() < x.replica.inFlight.Load() {
		return y
	}
	return x
}

// bestScore implements weighted rendezvous hashing, over URLs or over replicas. A change to one of them
// moves keys only to it or from it, so a user stays with a canary while its weight grows.
func bestScore(candidates []*member, key uint64, byURL bool) (best *member) {
	lowest := math.Inf(1)
	for _, m := range candidates {
		id := m.replica.id
		if byURL {
			id = m.replica.urlID
		}
		uniform := (float64(mix(key^uint64(id))>>12) + 0.5) / (1 << 52)
		if score := -math.Log(uniform) / float64(m.weight); score < lowest {
			best, lowest = m, score
		}
	}
	return best
}

// hashOf is FNV-1a, mixed after each text. Its results must be the same in every release.
func hashOf(texts ...string) uint64 {
	h := uint64(14695981039346656037)
	for _, text := range texts {
		for i := range len(text) {
			h = (h ^ uint64(text[i])) * 1099511628211
		}
		h = mix(h)
	}
	return h
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
