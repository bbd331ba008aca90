package cache

import (
	"hash/fnv"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// Nothing is searched when something changes. Each process numbers the events that it hears of
// first, and notes for each tag the number of the newest. A result carries a stamp: how far each
// process had counted, as far as was known where its fetch began. It stands while no event with
// one of its tags has a higher number.

// A tag stands for what an event can be about. Tags are hashes, so that tables have a fixed
// size; where two meet, more is void than need be.
type tag uint16

const tags = 1 << 14

// tagOf is the same on all nodes (docs/format/cache.md).
func tagOf(parts ...string) tag {
	h := fnv.New64a()
	for _, part := range parts {
		_, _ = io.WriteString(h, part+"\x00") // never fails
	}
	sum := h.Sum64()
	return tag((sum ^ sum>>32) % tags)
}

// everything is a tag of every result.
var everything = tagOf()

// A count is how many events a process has numbered.
type count struct {
	_       struct{} `cbor:",toarray"`
	Process uint64
	Events  uint64
}

// A stamp has a count for each process that is known. It never changes.
type stamp []count

func (s stamp) of(process uint64) uint64 {
	for _, c := range s {
		if c.Process == process {
			return c.Events
		}
	}
	return 0
}

// An event is the newest with its tag.
type event struct {
	_      struct{} `cbor:",toarray"`
	Tag    tag
	Number uint64
}

// An origin is a process whose events this one knows.
type origin struct {
	node    string
	process uint64
	events  uint64
	newest  *[tags]uint64 // nil: none counts
}

// maxOrigins bounds the processes that are known: more than a cluster has nodes.
const maxOrigins = 32

// voids are all events that this process has heard of.
type voids struct {
	now atomic.Pointer[stamp]

	mu      sync.RWMutex
	origins []*origin // the first is this process
	floor   uint64    // its own event before which nothing stands
}

func newVoids() *voids {
	v := &voids{origins: []*origin{{process: rand.Uint64(), newest: new([tags]uint64)}}}
	v.forget()
	return v
}

// stamp is for a fetch that begins now.
func (v *voids) stamp() stamp { return *v.now.Load() }

func (v *voids) restamp() {
	s := make(stamp, len(v.origins))
	for i, o := range v.origins {
		s[i] = count{Process: o.process, Events: o.events}
	}
	v.now.Store(&s)
}

// stands reports whether a fetch began after every event with one of these tags.
func (v *voids) stands(s stamp, about []tag) bool {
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

// void notes an event of this process, and gives its number.
func (v *voids) void(about ...tag) uint64 {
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

// forget voids all that was fetched so far, for this process alone. It is an event without a tag:
// what others fetch once they know of it stands here, too.
func (v *voids) forget() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.raiseFloor()
	v.restamp()
}

func (v *voids) raiseFloor() {
	own := v.origins[0]
	own.events++
	v.floor = own.events
	for _, o := range v.origins[1:] {
		o.newest = nil // all of them lie below the floor
	}
}

// since are the events of this process behind a number, and how far it has counted.
func (v *voids) since(number uint64) (list []event, now count) {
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

// hear notes events of another node, in any order and however often. If its process is new here,
// everything is forgotten: what it and the one before it have said so far is not known.
func (v *voids) hear(node string, of count, list []event) (forgot bool) {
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

// origin is that of another node; a new one has no process.
func (v *voids) origin(node string) *origin {
	for _, o := range v.origins[1:] {
		if o.node == node {
			return o
		}
	}
	if len(v.origins) == maxOrigins { // of nodes that were removed: the others will be new once more
		v.origins = v.origins[:1]
	}
	o := &origin{node: node}
	v.origins = append(v.origins, o)
	return o
}
