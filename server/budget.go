package server

import (
	"context"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"
)

// messageBytes limits the total size of the client and upstream messages that a node holds. One
// principal's requests can use half of it (server/front), and pending server-to-client requests a
// quarter (server/upstream).
const messageBytes = 512 << 20

// A messageBudget enforces messageBytes. It implements front.Budget and upstream.Budget.
type messageBudget struct {
	sem  *semaphore.Weighted
	used atomic.Int64
}

func newMessageBudget(r prometheus.Registerer) *messageBudget {
	b := &messageBudget{sem: semaphore.NewWeighted(messageBytes)}
	r.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "mcpraft_message_bytes",
			Help: "Memory used by in-flight messages from clients and upstreams.",
		}, func() float64 { return float64(b.used.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "mcpraft_message_bytes_limit",
			Help: "Limit of mcpraft_message_bytes. A message that would exceed it waits, and is rejected if no memory becomes free.",
		}, func() float64 { return messageBytes }))
	return b
}

// TryAcquire reserves n bytes without blocking and reports whether it succeeded.
func (b *messageBudget) TryAcquire(n int64) bool {
	ok := b.sem.TryAcquire(n)
	if ok {
		b.used.Add(n)
	}
	return ok
}

// Acquire reserves n bytes, blocking until they are available or ctx is done.
func (b *messageBudget) Acquire(ctx context.Context, n int64) error {
	err := b.sem.Acquire(ctx, n)
	if err == nil {
		b.used.Add(n)
	}
	return err
}

// Release returns n bytes to the budget.
func (b *messageBudget) Release(n int64) {
	b.used.Add(-n)
	b.sem.Release(n)
}
