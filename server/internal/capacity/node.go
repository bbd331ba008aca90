package capacity

import (
	"cmp"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Resources holds what the limits of a node derive from.
type Resources struct {
	Requests    int   // mcp.max_requests
	Memory      int64 // the runtime's memory limit in bytes; 0 or math.MaxInt64 if there is none
	Descriptors int64 // 0 if there is no limit
}

const (
	// CallMemory is the memory that one call in flight is assumed to take, with small messages and TLS on
	// both sides.
	CallMemory = 160 << 10

	assumedMemory = 1536 << 20 // without a memory limit
	minMemory     = 384 << 20  // at which a reserve still holds two of the largest results

	maxControlMessages = 1024
	maxContinuations   = 512

	// BriefWait is how long a message that has not run waits for capacity.
	BriefWait = 5 * time.Second
	// NoTimeout makes Acquire wait until its context ends.
	NoTimeout = time.Duration(math.MaxInt64)
)

// A Node holds the limiters that several components of a node use, and raises the alarm for all its limiters.
type Node struct {
	Requests, ControlMessages, Continuations, UpstreamConnections *Limiter

	// Each kind of message has its own memory. A message thus never waits for memory that only its own
	// progress could free, and a medium result never waits behind a large result.
	RequestMemory, MediumResults, LargeResults, InputMemory *Limiter

	// UserID, if not nil, formats a user for the alarm. Set it before Run.
	UserID func(User) string

	retained atomic.Int64 // see RetainedBytes

	mu       sync.Mutex
	episodes map[episodeKey]episode
	began    chan struct{} // capacity 1; signals a new episode
}

// NewNode returns the limits for r.
func NewNode(r Resources) *Node {
	n := &Node{episodes: make(map[episodeKey]episode), began: make(chan struct{}, 1)}
	n.Requests = n.NewLimiter(Within(Requests, int64(r.Requests), int64(r.Requests+1)/2))
	n.ControlMessages = n.NewLimiter(Bounds{Limit: ControlMessages, Common: maxControlMessages / 2, Reserve: maxControlMessages / 2, Wait: BriefWait})
	n.Continuations = n.NewLimiter(Bounds{Limit: Continuations, Common: maxContinuations / 2, Reserve: maxContinuations / 2})

	memory := max(cmp.Or(r.Memory, math.MaxInt64), minMemory)
	connections := Within(UpstreamConnections, min(cmp.Or(r.Descriptors, math.MaxInt32)*40/100, memory/CallMemory), 0)
	connections.Wait = NoTimeout // the pool's timeout applies
	n.UpstreamConnections = n.NewLimiter(connections)

	if memory == math.MaxInt64 {
		memory = assumedMemory
	}
	n.RequestMemory = n.NewLimiter(Bounds{Limit: RequestMemory, Common: memory / 6, Reserve: memory / 24, Wait: BriefWait})
	n.MediumResults = n.NewLimiter(Bounds{Limit: MediumResultMemory, Common: memory / 24, Reserve: memory / 48, Wait: NoTimeout, Waiters: max(r.Requests, defaultWaiters)})
	n.LargeResults = n.NewLimiter(Bounds{Limit: LargeResultMemory, Common: memory / 6, Reserve: memory / 12, Wait: NoTimeout, Waiters: max(r.Requests, defaultWaiters)})
	n.InputMemory = n.NewLimiter(Bounds{Limit: InputMemory, Common: memory / 12, Reserve: memory / 48})
	return n
}

// MemoryLimit returns the sum of the limits on the memory of messages.
func (n *Node) MemoryLimit() (bytes int64) {
	for _, l := range []*Limiter{n.RequestMemory, n.MediumResults, n.LargeResults, n.InputMemory} {
		bytes += l.c.Common + l.c.Reserve // these limiters are never resized
	}
	return bytes
}

// RetainedBytes returns the size of the results that have been read, and not yet written to their clients.
func (n *Node) RetainedBytes() int64 { return n.retained.Load() }
