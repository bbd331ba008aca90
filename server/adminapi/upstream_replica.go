package adminapi

import "fmt"

// A Replica is one node's view of a replica of a balanced upstream. Its counters cover the tool calls
// since the node found the replica.
type Replica struct {
	ID       string `cbor:"1,keyasint" json:"id"`                           // the same on every node
	Draining bool   `cbor:"2,keyasint,omitempty" json:"draining,omitempty"` // its weight is 0, or its address has left DNS
	Differs  bool   `cbor:"3,keyasint,omitempty" json:"differs,omitempty"`  // its definitions differ from those of the catalog
	Held     bool   `cbor:"4,keyasint,omitempty" json:"held,omitempty"`     // the upstream's pin denies it new sessions and calls
	Sessions int    `cbor:"5,keyasint,omitempty" json:"sessions"`           // upstream sessions that the node has used recently
	InFlight int64  `cbor:"6,keyasint,omitempty" json:"in_flight"`
	Calls    uint64 `cbor:"7,keyasint,omitempty" json:"calls"`
	Errors   uint64 `cbor:"8,keyasint,omitempty" json:"errors"`
	Latency  int64  `cbor:"9,keyasint,omitempty" json:"latency_us"` // moving average, in microseconds
}

// hasAlternatives reports whether u can work while one of its targets is failing.
func (u *Upstream) hasAlternatives() bool { return len(u.FallbackURLs) > 0 || u.Balance != "" }

// replicaNotices describes the replicas of u that need attention, according to one node.
func (u *Upstream) replicaNotices() (notices []string) {
	var failing, differing int
	for _, h := range u.Health {
		if u.Balance != "" && h.Failing && !h.InUse {
			failing++
		}
		if h.Replica != nil && h.Replica.Differs {
			differing++
		}
	}
	add := func(count int, problem string) {
		if count > 0 {
			notices = append(notices, fmt.Sprintf("upstream %s %s at %d of %d replicas; run: mcpraft upstreams show %[1]s", u.Alias, problem, count, len(u.Health)))
		}
	}
	add(failing, "is failing")
	add(differing, "has other definitions")
	return notices
}
