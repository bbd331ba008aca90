package session

import (
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// largeResponse is the size from which responses have their own deliveredQueue, so that one of them does not
// displace hundreds of small ones.
const largeResponse = 1 << 20

// A deliveredQueue limits the retained responses that their clients have probably received. New responses
// displace the oldest, because a client that has missed one reconnects within seconds.
type deliveredQueue struct {
	limit int64

	mu        sync.Mutex
	bytes     int64
	responses []deliveredResponse // oldest first; some may have expired
}

type deliveredResponse struct {
	session string
	stream  record.ID
	bytes   int64
}

func (q *deliveredQueue) push(r deliveredResponse) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes += r.bytes
	q.responses = append(q.responses, r)
}

// popExcess removes the oldest response if the queue exceeds its limit. It never removes the newest.
func (q *deliveredQueue) popExcess() (r deliveredResponse, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes <= q.limit || len(q.responses) == 1 {
		return r, false
	}
	r, q.responses = q.responses[0], q.responses[1:]
	q.bytes -= r.bytes
	return r, true
}

// noteDelivered counts the retained response of st as delivered, and drops the responses that it displaces.
// The caller must not hold the lock of a shard.
func (s *Sessions) noteDelivered(st *stream) {
	st.mu.Lock()
	newest := deliveredResponse{st.session, st.id, st.bytes}
	st.mu.Unlock()
	q := &s.events.small
	if newest.bytes > largeResponse {
		q = &s.events.large
	}
	q.push(newest)
	for r, ok := q.popExcess(); ok; r, ok = q.popExcess() {
		sh := s.shard(r.session)
		sh.mu.Lock()
		if h := sh.hubs[r.session]; h != nil {
			if old := h.retained[r.stream]; old != nil && old.reading.Load() == 0 {
				h.drop(r.stream)
			}
		}
		sh.mu.Unlock()
	}
}
