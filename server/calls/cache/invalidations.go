package cache

import (
	"hash/fnv"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// Invalidation never searches the cache. Each process numbers the invalidation events that
// originate on it, and records the latest event number for each tag. Each result carries a stamp, a
// vector clock of the event counts that the fetching node knew when the fetch began. The result is
// valid as long as no event with one of its tags has a higher number than the stamp.

// A tag identifies a set of results that an event can invalidate. Tags are hashes, which gives the
// tables a fixed size. A collision only invalidates more than necessary.
type tag uint16

const tags = 1 << 14

// tagOf hashes parts to a tag. The result is the same on all nodes (docs/format/cache.md).
func tagOf(parts ...string) tag {
	h := fnv.New64a()
	for _, part := range parts {
		_, _ = io.WriteString(h, part+"\x00") // never fails
	}
	sum := h.Sum64()
	return tag((sum ^ sum>>32) % tags)
}

// tagAll is the tag that all results have.
var tagAll = tagOf()

// A count is the number of events that a process has issued.
type count struct {
	_       struct{} `cbor:",toarray"`
	Process uint64
	Events  uint64
}

// A stamp is a vector clock with a count for each known process. It is immutable.
type stamp []count

func (s stamp) of(process uint64) uint64 {
	for _, c := range s {
		if c.Process == process {
			return c.Events
		}
	}
	return 0
}

// An event is the latest invalidation of one tag.
type event struct {
	_      struct{} `cbor:",toarray"`
	Tag    tag
	Number uint64
}

// An origin holds the known events of one process.
type origin struct {
	node    string
	process uint64
	events  uint64
	newest  *[tags]uint64 // latest event by tag; nil if there are no relevant events
}

// maxOrigins limits the number of known processes. It exceeds the size of any cluster.
const maxOrigins = 32

// invalidationLog holds all invalidation events that this process knows.
type invalidationLog struct {
	now atomic.Pointer[stamp]

	mu      sync.RWMutex
	origins []*origin // origins[0] is this process
	floor   uint64    // results stamped before this local event are invalid
}

func newInvalidationLog() *invalidationLog {
	v := &invalidationLog{origins: []*origin{{process: rand.Uint64(), newest: new([tags]uint64)}}}
	v.invalidateAll()
	return v
}

// stamp returns the stamp for a fetch that begins now.
func (v *invalidationLog) stamp() stamp { return *v.now.Load() }

func (v *invalidationLog) restamp() {
	s := make(stamp, len(v.origins))
	for i, o := range v.origins {
		s[i] = count{Process: o.process, Events: o.events}
	}
	v.now.Store(&s)
}

// isValid reports whether a fetch with stamp s began after every event that has one of the given
// tags.
func (v *invalidationLog) isValid(s stamp, about []tag) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for i, o := range v.origins {
		known := s.of(o.process)
		if i == 0 && known < v.floor {
			return false
		}
		if o.newest == nil {
			continue
		}
		for _, t := range about {
			if o.newest[t] > known {
				return false
			}
		}
	}
	return true
}

// invalidate records a local event for the given tags and returns its number.
func (v *invalidationLog) invalidate(about ...tag) uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	own := v.origins[0]
	own.events++
	for _, t := range about {
		own.newest[t] = own.events
	}
	v.restamp()
	return own.events
}

// invalidateAll invalidates everything fetched so far, for this process only. It counts as an event
// without a tag, so results that other nodes fetch after they learn of it are valid here.
func (v *invalidationLog) invalidateAll() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.raiseFloor()
	v.restamp()
}

func (v *invalidationLog) raiseFloor() {
	own := v.origins[0]
	own.events++
	v.floor = own.events
	for _, o := range v.origins[1:] {
		o.newest = nil // the floor supersedes these events
	}
}

// since returns the local events after the given number, and the current local count.
func (v *invalidationLog) since(number uint64) (list []event, now count) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	own := v.origins[0]
	for t, n := range own.newest {
		if n > number {
			list = append(list, event{Tag: tag(t), Number: n})
		}
	}
	return list, count{Process: own.process, Events: own.events}
}

// receive records events from another node. It accepts duplicates and any order. If the node's
// process is new, receive invalidates everything and returns true, because earlier events of that
// process and its predecessor could be missing.
func (v *invalidationLog) receive(node string, of count, list []event) (forgot bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	o := v.origin(node)
	if forgot = o.process != of.Process; forgot {
		*o = origin{node: node, process: of.Process}
		v.raiseFloor()
	}
	o.events = max(o.events, of.Events)
	for _, e := range list {
		if o.newest == nil {
			o.newest = new([tags]uint64)
		}
		newest := &o.newest[e.Tag%tags]
		*newest = max(*newest, e.Number)
	}
	v.restamp()
	return forgot
}

// origin returns the entry for another node, creating it with a zero process if necessary.
func (v *invalidationLog) origin(node string) *origin {
	for _, o := range v.origins[1:] {
		if o.node == node {
			return o
		}
	}
	if len(v.origins) == maxOrigins { // full of removed nodes; live nodes are added again as new
		v.origins = v.origins[:1]
	}
	o := &origin{node: node}
	v.origins = append(v.origins, o)
	return o
}
