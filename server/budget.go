package server

import (
	"cmp"
	"context"
	"os"
	"runtime/debug"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/front"
	"github.com/mcpraft/mcpraft/server/internal/base/capacity"
)

// resourcesOf returns what the limits of a node derive from. Call it after limitMemory.
func resourcesOf(c *Config) capacity.Resources {
	return capacity.Resources{
		Requests:    cmp.Or(c.Gateway.Requests, front.DefaultRequests),
		Memory:      debug.SetMemoryLimit(-1),
		Descriptors: cmp.Or(c.descriptors, descriptors(os.ReadFile)),
	}
}

// messageBytes counts the bytes of messages for their metric. It implements front.Budget and upstream.Budget
// without a limit, because package capacity enforces the limits.
type messageBytes struct{ used atomic.Int64 }

func newMessageBytes(r prometheus.Registerer, limits *capacity.Node) *messageBytes {
	b := new(messageBytes)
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

func (b *messageBytes) TryAcquire(n int64) bool {
	b.used.Add(n)
	return true
}

func (b *messageBytes) Acquire(_ context.Context, n int64) error {
	b.used.Add(n)
	return nil
}

func (b *messageBytes) Release(n int64) { b.used.Add(-n) }
