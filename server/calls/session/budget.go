package session

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// streamOverhead is the memory of a retained stream in addition to its events. It limits the number of tiny results.
const streamOverhead = 1 << 10

// A budget is the memory limit shared by all event rings of a node. One principal can use at most half of it. It
// raises no alarm, because events are still sent at the limit.
//
// At a limit, the budget evicts the oldest result of the user who holds the most bytes. Delivered results (see
// stream.delivered) can use only a quarter of the budget, and never displace the other results of their user.
//
// Lock order: the mu of a stream that needs room, the mu of a retained stream, and then budget.mu.
type budget struct {
	limit   int64
	limiter *capacity.Limiter
	used    prometheus.Gauge

	mu                sync.Mutex
	delivered, others capacity.Retained[*stream]
}

func newBudget(node *capacity.Node, limit int64, used prometheus.Gauge) budget {
	limiter := capacity.NewLimiter(capacity.Within(capacity.ResumptionMemory, limit, limit/2))
	return budget{limit: limit, limiter: node.Budget(limiter, 1), used: used}
}

// add changes the size of the ring of st by n bytes, and reports whether they were available. st.mu must be held.
func (b *budget) add(st *stream, n int64) bool {
	if st.bytes+n == 0 {
		st.memory.Release()
	} else if !b.limiter.TryAcquire(&st.memory, capacity.Holder{User: capacity.User(st.principal)}, st.bytes+n) {
		return false
	}
	st.bytes += n
	b.used.Add(float64(n))
	return true
}

// addEvicting is like add, but evicts results to make room. st must not be retained yet.
func (b *budget) addEvicting(st *stream, n int64) bool {
	for !b.add(st, n) {
		fitsAlone := st.bytes+n <= b.limit/2
		if !fitsAlone {
			return false
		}
		victim, ok := b.popVictim(st, n)
		if !ok {
			return false
		}
		victim.evict()
	}
	return true
}

// popVictim selects the result that makes room for n more bytes of st. Those bytes count for the user of st.
func (b *budget) popVictim(st *stream, n int64) (*stream, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	requester := capacity.User(st.principal)
	user := requester
	most := b.limiter.HeldBy(requester) + n
	for _, results := range []*capacity.Retained[*stream]{&b.delivered, &b.others} {
		largest, bytes := results.Largest()
		if held := b.limiter.HeldBy(largest); bytes > 0 && held > most {
			user = largest
			most = held
		}
	}
	if victim, ok := b.delivered.PopOldest(user); ok {
		return victim, true
	}
	if st.delivered && user == requester {
		return nil, false
	}
	return b.others.PopOldest(user)
}

// retain lets newer results displace the finished stream st.
func (b *budget) retain(st *stream) {
	st.mu.Lock()
	b.mu.Lock()
	st.position = b.resultsLike(st).Add(capacity.User(st.principal), st, st.bytes+streamOverhead)
	b.mu.Unlock()
	st.mu.Unlock()
	for victim, ok := b.popExcess(); ok; victim, ok = b.popExcess() {
		victim.evict()
	}
}

// popExcess selects the result to evict if the delivered results exceed their part of the budget.
func (b *budget) popExcess() (*stream, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.delivered.Bytes() <= b.limit/4 {
		return nil, false
	}
	user, _ := b.delivered.Largest()
	return b.delivered.PopOldest(user)
}

// forget undoes retain, if it was called. st.mu must be held.
func (b *budget) forget(st *stream) {
	if st.position == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.resultsLike(st).Remove(st.position)
	st.position = nil
}

func (b *budget) resultsLike(st *stream) *capacity.Retained[*stream] {
	if st.delivered {
		return &b.delivered
	}
	return &b.others
}

func (b *budget) bytes() int64 {
	used, _ := b.limiter.Counts()
	return used
}
