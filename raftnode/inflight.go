package raftnode

import (
	"math"
	"sync"
)

// inFlightBatches tracks the batches in flight on one route, either to the log or to the leader.
//
// A batch has a fixed cost regardless of its size, including two fsyncs on every node. Another
// batch is therefore sent only if it has at least as many commands as are already in flight. Under
// light load commands are sent immediately, and under heavy load batches grow.
type inFlightBatches struct {
	max   int
	ended func() // called after each batch; must not block

	mu       sync.Mutex
	batches  int
	commands int
}

func newFlights(limit int, ended func()) *inFlightBatches {
	return &inFlightBatches{max: limit, ended: ended}
}

// minBatchSize returns the number of commands that must be queued before another batch is sent.
func (f *inFlightBatches) minBatchSize() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.batches == f.max {
		return math.MaxInt
	}
	return max(1, f.commands)
}

func (f *inFlightBatches) begin(commands int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.batches++
	f.commands += commands
}

func (f *inFlightBatches) end(commands int) {
	f.mu.Lock()
	f.batches--
	f.commands -= commands
	f.mu.Unlock()
	f.ended()
}
