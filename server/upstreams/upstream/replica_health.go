package upstream

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A ReplicaHealth is the part of a Health that only a replica has. See adminapi.Replica.
type ReplicaHealth struct {
	ID       string        `cbor:"1,keyasint"`
	Draining bool          `cbor:"2,keyasint,omitempty"`
	Differs  bool          `cbor:"3,keyasint,omitempty"`
	Held     bool          `cbor:"4,keyasint,omitempty"`
	Sessions int           `cbor:"5,keyasint,omitempty"`
	InFlight int64         `cbor:"6,keyasint,omitempty"`
	Calls    uint64        `cbor:"7,keyasint,omitempty"`
	Errors   uint64        `cbor:"8,keyasint,omitempty"`
	Latency  time.Duration `cbor:"9,keyasint,omitempty"`
	Address  string        `cbor:"10,keyasint,omitempty"` // from DNS
	Absent   time.Duration `cbor:"11,keyasint,omitempty"` // since Address left DNS
}

// health describes each replica, and each URL that has none. A failing target is in use only if the
// whole upstream is failing.
func (b *balancer) health() []Health {
	set, sessions := b.current.Load(), b.up.sessionsByReplica()
	down := !set.hasHealthy() && !set.pending
	list := make([]Health, 0, len(set.members))
	for _, m := range set.members {
		h, r := healthOf(m.nameAt(m.position), m.health.Status()), m.replica
		h.InUse = h.Failing && down && !m.draining() || !h.Failing && m.accepts()
		h.Replica = &ReplicaHealth{
			ID: r.id.String(), Draining: m.draining(), Differs: m.differs, Held: m.held, Sessions: sessions[r],
			InFlight: r.inFlight.Load(), Calls: r.calls.Load(), Errors: r.errors.Load(), Latency: time.Duration(r.latency.Load()),
			Address: string(r.addr.AppendTo(nil)),
		}
		if !m.departed.IsZero() {
			h.Replica.Absent = time.Since(m.departed)
		}
		list = append(list, h)
	}
	for _, i := range slices.Sorted(maps.Keys(set.problems)) {
		list = append(list, Health{Target: fmt.Sprint("URL ", i+1), InUse: down, Failing: true, Reason: connectFailureReason(set.problems[i])})
	}
	return list
}

// failure returns the reason why no replica is usable, or "".
func (b *balancer) failure() string {
	if b.current.Load().hasHealthy() {
		return ""
	}
	for _, h := range b.health() {
		if h.Failing && h.InUse {
			return h.Reason
		}
	}
	return ""
}

// sessionsByReplica counts the open sessions of clients, for all users of the root upstream up.
func (up *upstream) sessionsByReplica() map[*replica]int {
	counts := make(map[*replica]int)
	for _, each := range append(up.allUsers(), up) {
		each.mu.Lock()
		sessions := slices.Collect(maps.Values(each.sessions))
		each.mu.Unlock()
		for _, s := range sessions {
			s.mu.Lock()
			if st := s.state; st != nil && s.key.principal != record.Catalog && (st.id != "" || st.channel != nil) {
				counts[st.site.replica]++
			}
			s.mu.Unlock()
		}
	}
	return counts
}

// watched is like cached, but a node follows the replicas of a balanced upstream before it sends a call.
func (u *Upstreams) watched(alias string) *upstream {
	if rec, err := u.records.Get(alias); err == nil && rec.Balance != "" {
		u.Refresh(alias)
	}
	return u.cached(alias)
}

// HoldsReplica reports whether a pin holds a replica of an upstream because its definitions differ.
// Existing sessions continue at such a replica.
func (u *Upstreams) HoldsReplica(alias string) bool {
	up := u.cached(alias)
	if up == nil || up.balancer == nil {
		return false
	}
	return slices.ContainsFunc(up.balancer.current.Load().members, func(m member) bool { return m.held && m.differs })
}
