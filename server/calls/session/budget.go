package session

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// A budget is the memory limit shared by all event rings of a node. One principal can use at most
// half of it, so that responses for other principals can still be retained. It raises no alarm, because
// events are still sent at the limit.
type budget struct {
	limit   int64
	limiter *capacity.Limiter
	used    prometheus.Gauge

	small, large deliveredQueue
}

func newBudget(node *capacity.Node, limit int64, used prometheus.Gauge) budget {
	return budget{
		limit: limit, limiter: node.Budget(capacity.NewLimiter(capacity.Within(capacity.ResumptionMemory, limit, limit/2)), 1), used: used,
		small: deliveredQueue{limit: limit / 16}, large: deliveredQueue{limit: limit / 12},
	}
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

func (b *budget) bytes() int64 {
	used, _ := b.limiter.Counts()
	return used
}

// mostlyFree reports whether at least three quarters of the budget are unused.
func (b *budget) mostlyFree() bool { return b.bytes() <= b.limit/4 }
