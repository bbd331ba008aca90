package ratelimit

import (
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A count tracks the remaining calls of one limit for one key, such as a user. The leader's count
// is authoritative; voters store copies.
type count struct {
	id     string
	at     int // index in its table
	rule   *rule
	term   uint64 // term and number order the copies of a count
	number uint64

	remaining float64       // calls that are neither used nor leased
	capacity  float64       // maximum value of remaining
	length    time.Duration // window length
	window    uint64        // fixed_window: window number since the Unix epoch
	ends      time.Duration // fixed_window: when the window ends
	filled    time.Duration // token_bucket: when remaining was last refilled
	leases    []grantedLease

	persisted persistedUsage
	call      *recall
}

// A recall is a pending request that other nodes return their unused leases, for the benefit of
// waiting nodes.
type recall struct {
	from  []pendingNode // nodes that have not responded
	until time.Duration
	line  []leaseRequest
}

// A pendingNode has not yet responded to a recall.
type pendingNode struct {
	node   string
	leased uint64 // calls leased to the node since the recall began
}

type leaseRequest struct {
	node       string
	round      uint64
	want       uint64
	receivedAt time.Duration
	confirm    bool // a rejection requires a recall that began after receivedAt
}

// pendingOf returns node's entry in the current recall, or nil if no response from node is pending.
func (c *count) pendingOf(node string) *pendingNode {
	if c.call == nil {
		return nil
	}
	if i := slices.IndexFunc(c.call.from, func(o pendingNode) bool { return o.node == node }); i >= 0 {
		return &c.call.from[i]
	}
	return nil
}

func (c *count) key() string      { return c.id }
func (c *count) tableIndex() *int { return &c.at }

// nameOf returns the name of the limit in a count ID.
func nameOf(id string) string {
	name, _, _ := strings.Cut(id, " ")
	return name
}

func (r *rule) capacity() float64 {
	if r.Burst != 0 {
		return float64(r.Burst)
	}
	return float64(r.Limit.Limit)
}

func (r *rule) length() time.Duration { return time.Duration(r.Window) * time.Millisecond }
func (r *rule) fixed() bool           { return r.Algorithm == record.FixedWindow }

// rate returns the refill rate in calls per nanosecond.
func (r *rule) rate() float64 { return float64(r.Limit.Limit) / float64(r.length()) }

// advance advances c to now. wall is the time since the Unix epoch, which numbers the windows. It
// is read only when a window begins, so a clock adjustment cannot end a window early.
func (c *count) advance(r *rule, now, wall time.Duration) {
	if c.rule != r {
		c.adopt(r)
	}
	c.leases = slices.DeleteFunc(c.leases, func(l grantedLease) bool { return !r.fixed() && l.Ends <= (now-returnGrace).Microseconds() })
	if r.fixed() {
		if now >= c.ends {
			c.startWindow(now, wall)
		}
		return
	}
	c.refill(float64(now-c.filled) * r.rate())
	c.filled = now
}

// refill adds up to n calls to a token bucket. Leased calls still occupy the bucket.
func (c *count) refill(n float64) {
	room := c.capacity - float64(c.outstanding())
	c.remaining = max(c.remaining, min(room, c.remaining+n))
}

// adopt switches c to a changed rule. Usage carries over unless the window length or the algorithm
// changed.
func (c *count) adopt(r *rule) {
	most := r.capacity()
	switch {
	case c.length != r.length() || r.fixed() != (c.ends != 0):
		c.remaining, c.ends, c.window, c.leases, c.length = most, 0, 0, nil, r.length()
	case r.fixed():
		c.remaining += most - c.capacity
	default:
		c.remaining = min(c.remaining, most)
	}
	c.capacity, c.rule = most, r
}

// startWindow starts the next window. Window numbers keep increasing even if a new leader's clock
// is behind.
func (c *count) startWindow(now, wall time.Duration) {
	k := uint64(wall / c.length)
	until := c.length - wall%c.length
	if next := c.window + 1; c.ends != 0 && k < next {
		k = next
		if until += c.length; until > c.length*3/2 {
			until = c.length
		}
	}
	c.window, c.ends, c.remaining, c.leases = k, now+until, c.capacity, nil
}

// outstanding returns the number of leased calls that nodes could still hold.
func (c *count) outstanding() (n uint64) {
	for i := range c.leases {
		n += c.leases[i].N
	}
	return n
}

// of returns node's loan, creating it if necessary.
func (c *count) of(node string) *grantedLease {
	i := slices.IndexFunc(c.leases, func(l grantedLease) bool { return l.Node == node })
	if i < 0 {
		i = len(c.leases)
		c.leases = append(c.leases, grantedLease{Node: node})
	}
	return &c.leases[i]
}

// reset returns the time until more calls are available, or until a nonempty token bucket is full.
func (c *count) reset(now time.Duration) time.Duration {
	switch rate := c.rule.rate(); {
	case c.rule.fixed():
		return c.ends - now
	case rate == 0:
		return c.length
	case c.remaining < 1:
		return time.Duration((1-c.remaining)/rate) + 1
	default:
		return time.Duration((c.capacity - c.remaining) / rate)
	}
}

// evictable reports whether c is equivalent to a new count and can be evicted.
func (c *count) evictable(now time.Duration) bool {
	if c.call != nil {
		return false
	}
	if c.rule.fixed() {
		return now >= c.ends
	}
	return c.remaining >= c.capacity && len(c.leases) == 0
}

// copied converts c to its wire form, with times relative to now.
func (c *count) copied(now time.Duration) *wireCount {
	out := &wireCount{Term: c.term, Number: c.number, Left: c.remaining, Most: c.capacity, Length: uint64(c.length.Milliseconds()), Window: c.window, Lent: slices.Clone(c.leases)}
	if c.ends != 0 {
		out.Ends = uint64(max(c.ends-now, 0).Microseconds()) + 1
	}
	for i := range out.Lent {
		out.Lent[i].Ends -= now.Microseconds()
	}
	return out
}

// countOfCopy converts the wire form of a count back to a count.
func countOfCopy(id string, w *wireCount, now time.Duration) *count {
	c := &count{
		id: id, term: w.Term, number: w.Number, remaining: w.Left, capacity: w.Most, length: time.Duration(w.Length) * time.Millisecond,
		window: w.Window, filled: now, leases: slices.Clone(w.Lent),
	}
	if w.Ends != 0 {
		c.ends = now + time.Duration(w.Ends)*time.Microsecond
	}
	for i := range c.leases {
		c.leases[i].Ends += now.Microseconds()
	}
	return c
}
