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

	// Small nodes give a lone user as much as released versions do. A node holds two copies of a request, so
	// more than a third of its memory is unsafe.
	minRequestMemory = 256 << 20
	minInputMemory   = 128 << 20

	// Shares of the file descriptors, in percent. Upstream connections can also use what clients leave free.
	clientShare   = 60
	upstreamShare = 40

	// The copies of a message that a node holds at once.
	requestCopies = 2
	resultCopies  = 3

	maxControlMessages = 1024
	maxContinuations   = 512

	// BriefWait is how long a message that has not run waits for capacity.
	BriefWait = 5 * time.Second
	// NoTimeout makes Acquire wait until its context ends.
	NoTimeout = time.Duration(math.MaxInt64)
)

// A Node holds the limiters that several components of a node use, and raises the alarm for all its limiters.
type Node struct {
	Requests, ControlMessages, Continuations, ClientConnections, UpstreamConnections *Limiter

	// Each kind of message has its own memory. A message thus never waits for memory that only its own
	// progress could free, and a medium result never waits behind a large result.
	RequestMemory, MediumResults, LargeResults, InputMemory *Limiter

	// UserID, if not nil, formats a user for the alarm. Set it before Run.
	UserID func(User) string

	memory       int64 // Resources.Memory
	streams      atomic.Pointer[StreamLimiter]
	retained     atomic.Int64  // see RetainedBytes
	listsGranted atomic.Uint64 // shows whether the queue of AwaitResponse moves

	mu       sync.Mutex
	shares   []share
	episodes map[episodeKey]episode
	began    chan struct{} // capacity 1; signals a new episode
}

// NewNode returns the limits for r.
func NewNode(r Resources) *Node {
	n := &Node{memory: r.Memory, episodes: make(map[episodeKey]episode), began: make(chan struct{}, 1)}
	n.Requests = n.NewLimiter(Within(Requests, int64(r.Requests), int64(r.Requests+1)/2))
	n.ControlMessages = n.NewLimiter(Bounds{Limit: ControlMessages, Common: maxControlMessages / 2, Reserve: maxControlMessages / 2, Wait: BriefWait})
	n.Continuations = n.NewLimiter(Bounds{Limit: Continuations, Common: maxContinuations / 2, Reserve: maxContinuations / 2})

	memory := max(cmp.Or(r.Memory, math.MaxInt64), minMemory)
	descriptors := cmp.Or(r.Descriptors, math.MaxInt32)
	clients := Within(ClientConnections, descriptors*clientShare/100, 0)
	n.ClientConnections = n.NewLimiter(clients)
	connections := Within(UpstreamConnections, min(descriptors*upstreamShare/100, memory/CallMemory), 0)
	connections.Wait = NoTimeout // the pool's timeout applies
	connections.Parent, connections.Guaranteed = &spareUnits{of: n.ClientConnections}, connections.Common
	connections.Common = min(connections.Common+clients.Common, memory/CallMemory-connections.Reserve)
	n.UpstreamConnections = n.NewLimiter(connections)

	if memory == math.MaxInt64 {
		memory = assumedMemory
	}
	n.RequestMemory = n.NewLimiter(Bounds{Limit: RequestMemory, Common: max(memory/6, min(minRequestMemory, memory/3)), Reserve: memory / 24, Wait: BriefWait})
	n.MediumResults = n.NewLimiter(Bounds{Limit: MediumResultMemory, Common: memory / 24, Reserve: memory / 48, Wait: NoTimeout, Waiters: max(r.Requests, defaultWaiters)})
	n.LargeResults = n.NewLimiter(Bounds{Limit: LargeResultMemory, Common: memory / 6, Reserve: memory / 12, Wait: NoTimeout, Waiters: max(r.Requests, defaultWaiters)})
	n.InputMemory = n.NewLimiter(Bounds{Limit: InputMemory, Common: max(memory/12, minInputMemory), Reserve: memory / 48})
	n.Budget(n.RequestMemory, requestCopies)
	n.Budget(n.MediumResults, resultCopies)
	n.Budget(n.LargeResults, resultCopies)
	n.Budget(n.InputMemory, requestCopies)
	return n
}

// MemoryLimit returns the limit for used bytes of messages. That is the sum of the limits on their memory, until
// one common part is half full. The ratio of used to the result is then the utilization of that part, so an alert
// on the ratio fires for any kind of message.
func (n *Node) MemoryLimit(used float64) (bytes float64) {
	var fullest float64
	for _, l := range []*Limiter{n.RequestMemory, n.MediumResults, n.LargeResults, n.InputMemory} {
		held, _ := l.Counts()
		l.mu.Lock()
		bytes += float64(l.c.Common + l.c.Reserve)
		fullest = max(fullest, min(float64(held)/float64(l.c.Common), 1))
		l.mu.Unlock()
	}
	if fullest < 0.5 || used <= 0 {
		return bytes
	}
	return min(bytes, used/fullest)
}

// RetainedBytes returns the size of the results that have been read, and not yet written to their clients.
func (n *Node) RetainedBytes() int64 { return n.retained.Load() }
