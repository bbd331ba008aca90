package capacity

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// MessageBytes counts the bytes of messages for their metric. It implements front.Budget and upstream.Budget
// without a limit, because the limiters enforce the limits.
type MessageBytes struct{ used atomic.Int64 }

// NewMessageBytes returns a counter, and registers its metrics with r.
func NewMessageBytes(r prometheus.Registerer, limits *Node) *MessageBytes {
	b := new(MessageBytes)
	used := func() float64 { return float64(b.used.Load() + limits.RetainedBytes()) }
	r.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "mcpraft_message_bytes",
			Help: "Memory used by in-flight messages from clients and upstreams.",
		}, used),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "mcpraft_message_bytes_limit",
			Help: "Limit of mcpraft_message_bytes. Requests and results have separate memory, so the limit falls when either fills, and the ratio reaches 1 when messages wait.",
		}, func() float64 { return limits.MemoryLimit(used()) }))
	return b
}

// TryAcquire adds n bytes, and always succeeds.
func (b *MessageBytes) TryAcquire(n int64) bool {
	b.used.Add(n)
	return true
}

// Acquire adds n bytes, and never waits.
func (b *MessageBytes) Acquire(_ context.Context, n int64) error {
	b.used.Add(n)
	return nil
}

// Release subtracts n bytes.
func (b *MessageBytes) Release(n int64) { b.used.Add(-n) }
