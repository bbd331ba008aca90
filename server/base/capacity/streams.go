package capacity

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	streamMemory    = 40 << 10         // assumed for a new stream; each collection measures those that are open
	minStreams      = 1024             // calls and idle connections cannot displace these, so one user cannot block others
	collectInterval = 10 * time.Second // the minimum between two forced collections
)

// ErrNearMemoryLimit is wrapped by the rejections that more memory would have avoided.
var ErrNearMemoryLimit = errors.New("no memory for more streams")

// A StreamLimiter enforces the limit on open streams, and lowers it to the streams that fit in the runtime's
// memory limit. It measures that number, because the catalog, the caches and the streams all vary in size.
type StreamLimiter struct {
	*Limiter
	total int64
	read  func(metric string) int64

	admitting          sync.Mutex // guards the fields below; acquire it before Limiter.mu
	budget             int64      // the memory for streams and messages, in streams; can be negative
	fit                int64      // the streams that the node admits, including the open ones
	messages           int64      // peakMessageMemory at the latest measurement
	collections, limit int64      // of the runtime, at that measurement
	peak               int64      // the most streams that were open since fit was last above them
	collected          time.Time
	rejected           map[User]bool // since the common part last had room; at most total
}

// NewStreamLimiter returns the node's limiter for at most total streams. If n is nil, it ignores memory.
func (n *Node) NewStreamLimiter(total, perUser int64) *StreamLimiter {
	s := &StreamLimiter{Limiter: n.NewLimiter(Within(Streams, total, perUser)), total: total, read: readMetric, budget: total, fit: total, rejected: make(map[User]bool)}
	if s.advise = s.advice; n != nil {
		n.streams.Store(s)
	}
	return s
}

func readMetric(name string) int64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// Admit makes h hold a stream for who. If h is nil, it admits a session instead. Sessions leave half of the
// reserve, so that connected users can reconnect and resume calls. The error is a *fault.Error for the client.
func (s *StreamLimiter) Admit(h *Hold, who Holder) (err error) {
	s.admitting.Lock()
	defer s.admitting.Unlock()
	for ; ; s.collected = time.Now() {
		if s.resize(); h != nil {
			err = s.AcquireNow(h, who, 1)
		} else if err = nil; s.exceeds(s.fit - s.fit/16) {
			err = Streams.rejection()
		}
		if fault.Of(err) != fault.Overloaded || s.fit >= s.total {
			delete(s.rejected, who.User)
			return err
		}
		if time.Since(s.collected) < collectInterval {
			break
		}
		runtime.GC() // an idle node would count dead objects for up to two minutes
	}
	if int64(len(s.rejected)) < s.total {
		s.rejected[who.User] = true
	}
	return fault.New(fault.Overloaded, "cannot open a session or stream: this node is near its memory limit: %w", ErrNearMemoryLimit).
		WithHint("try again in 5 s, or try another node; mcpraft status shows an administrator how much memory the node needs").After(5 * time.Second)
}

// exceeds reports whether memory sets the limit and at least n streams are open, and extends the episode if so.
func (s *StreamLimiter) exceeds(n int64) bool {
	if used, _ := s.Counts(); s.fit >= s.total || used < n {
		return false
	}
	s.node.extend(episodeKey{limit: Streams}, episode{limiter: s.Limiter, n: 1})
	return true
}

// resize sets the bounds. They stay at the peak while more streams are open than fit, so that a stream that
// closes can open again.
func (s *StreamLimiter) resize() {
	if s.node == nil {
		return
	}
	s.measure()
	s.mu.Lock()
	defer s.unlock()
	open := s.used[common] + s.used[reserve]
	if s.peak = max(s.peak, open); open < s.fit {
		s.peak = 0
	}
	total := min(max(s.fit, s.peak), s.total)
	s.c = Within(Streams, total, s.c.PerUser)
	s.c.Reserve = min(s.c.Reserve, max(total-s.used[common], 0)) // the common part can be overfull
	if open < min(s.c.Common, s.fit) {
		clear(s.rejected)
	}
}

// measure derives fit from each new collection. The collector's cost is the ratio of what it scans to the
// free memory, which must therefore stay above half of that. Memory without pointers, such as the block cache,
// can fill most of the limit. A sixteenth of the limit is left for fragmentation.
//
// The memory of messages is known only roughly, and a collection also counts copies that have just died. The budget
// therefore falls only by what twice that memory cannot explain.
func (s *StreamLimiter) measure() {
	collections, limit := s.read("/gc/cycles/total:gc-cycles"), s.read("/gc/gomemlimit:bytes")
	if collections == s.collections && limit == s.limit {
		return
	}
	room := limit - limit/16 - s.read("/gc/heap/live:bytes") - s.read("/gc/scan/total:bytes")/2
	for _, class := range []string{"heap/stacks", "metadata/mspan/inuse", "metadata/other", "other"} {
		room -= s.read("/memory/classes/" + class + ":bytes")
	}
	open, _ := s.Counts()
	connections, _ := s.node.ClientConnections.Counts()
	calls, _ := s.node.Requests.Counts()
	measured, messages := open+room/streamMemory, s.node.peakMessageMemory()
	s.budget -= max(s.limit-limit, 0) / streamMemory
	s.budget = min(max(s.budget, measured), measured+2*max(messages, s.messages)/streamMemory)
	displaced := calls*CallMemory/streamMemory + max(connections-open, 0)
	s.collections, s.limit, s.messages, s.fit = collections, limit, messages, max(s.budget, min(s.budget+displaced, minStreams))
}

// divide gives messages the memory that the open streams leave.
func (s *StreamLimiter) divide() {
	s.admitting.Lock()
	defer s.admitting.Unlock()
	s.resize()
	open, _ := s.Counts()
	s.node.divide((s.budget - open) * streamMemory)
}

// advice states the memory that the open streams and the rejected users need, if memory is the limit.
func (s *StreamLimiter) advice() string {
	s.admitting.Lock()
	defer s.admitting.Unlock()
	if s.resize(); !s.exceeds(s.fit - s.fit/8) {
		return ""
	}
	used, _ := s.Counts()
	limit, wanted := s.read("/gc/gomemlimit:bytes"), (used+int64(len(s.rejected)))*5/4 // with the reserve and larger caches
	steps := (limit+(wanted-s.fit)*streamMemory)/(96<<20) + 1                          // the limit is 75% of a container
	return fmt.Sprintf(": the memory limit of %d MiB is too low (open streams: %d, rejected users: %d); add nodes, or give this node "+
		"%d MiB of memory (GOMEMLIMIT=%dMiB)", limit>>20, used, len(s.rejected), steps*128, steps*96)
}
