package session

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// cancelMemory is how long an early cancellation waits for its call, and how long a finished call
// is remembered so that a late cancellation is ignored.
const cancelMemory = 2 * time.Second

// A callStatus is the recent status of a request, as needed to handle its cancellation.
type callStatus uint64

const (
	unknown      callStatus = iota // not seen, or tracked in hub.calls
	callStarted                    // in flight without OpenCall
	callFinished                   // finished
	cancelled                      // canceled, possibly before it arrived
)

// wholeSession is the request whose cancellation means that its session has ended. No request has that ID.
const wholeSession mcp.ID = ""

// callStatusTable is a lock-free hash table of the status of recent requests to this node, one word
// per request. It exists because most calls finish before any other state is allocated for them. On
// a collision the newer request takes the slot, except that a cancellation stays for cancelMemory.
type callStatusTable struct {
	start time.Time
	words [1 << 16]atomic.Uint64 // 32-bit hash of session and request, 30 bits of ms since start, 2-bit callStatus
}

const (
	statusMask = 1<<2 - 1
	timeMask   = 1<<30 - 1
	nameMask   = ^uint64(1<<32 - 1)
)

func (f *callStatusTable) slot(session string, request mcp.ID) (hash uint64, word *atomic.Uint64) {
	hash = maphash.String(shardSeed, session) ^ 3*maphash.String(shardSeed, string(request))
	return hash, &f.words[hash%uint64(len(f.words))]
}

// canceledEarly reports whether a cancellation has overtaken a request. The time since the transport began to
// read the request does not count against cancelMemory.
func (f *callStatusTable) canceledEarly(session string, request mcp.ID, began time.Time) bool {
	hash, word := f.slot(session, request)
	held := word.Load()
	return held&(nameMask|statusMask) == hash&nameMask|uint64(cancelled) &&
		(uint64(time.Since(f.start).Milliseconds())-held>>2)&timeMask < uint64(time.Since(began.Add(-cancelMemory)).Milliseconds())
}

// update atomically replaces a request's status with the result of next and returns the previous
// status.
func (f *callStatusTable) update(session string, request mcp.ID, next func(was callStatus) callStatus) (was callStatus) {
	hash, word := f.slot(session, request)
	now := uint64(time.Since(f.start).Milliseconds()) & timeMask
	for {
		old := word.Load()
		held := callStatus(old & statusMask)
		if (now-old>>2)&timeMask >= uint64(cancelMemory.Milliseconds()) {
			held = unknown
		}
		was = unknown
		if old&nameMask == hash&nameMask {
			was = held
		}
		to := next(was)
		if to == was || held == cancelled && was == unknown && to != cancelled {
			return was
		}
		if word.CompareAndSwap(old, hash&nameMask|now<<2|uint64(to)) {
			return was
		}
	}
}

// Begin records a request that can be finished with Answered, without OpenCall. It returns false if
// the request is already canceled or the node is draining. The caller must then call OpenCall
// first.
func (s *Sessions) Begin(l *Live, request mcp.ID) bool {
	select {
	case <-s.draining:
		return false
	default:
	}
	return cancelled != s.callStatuses.update(l.Record.ID, request, func(was callStatus) callStatus {
		if was == cancelled {
			return was
		}
		return callStarted
	})
}

// Answered records that a request finished without OpenCall.
func (s *Sessions) Answered(l *Live, request mcp.ID) {
	s.callStatuses.markFinished(l.Record.ID, request)
}

func (f *callStatusTable) markFinished(session string, request mcp.ID) {
	f.update(session, request, func(callStatus) callStatus { return callFinished })
}
