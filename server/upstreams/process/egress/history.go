package egress

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	// MaxDestinations is the number of destinations that a Proxy tracks separately.
	MaxDestinations = 64

	// OtherDestinations stands for all destinations beyond MaxDestinations.
	OtherDestinations = "(other hosts)"

	reportInterval = time.Minute
)

// An Event counts the connections to one destination that were denied or observed.
type Event struct {
	Destination string // HOST:PORT, or a placeholder in parentheses
	Reason      string // why they were denied; "" if they were allowed and observed
	Count       uint64
}

// A history counts a program's connections by destination and limits the reports about them.
type history struct {
	report func(Event)

	mu      sync.Mutex
	entries []historyEntry // in order of first use
}

type historyEntry struct {
	Event           // Count is the total
	reported uint64 // the part of Count that has been reported
}

func (h *history) record(destination, reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	find := func() int {
		return slices.IndexFunc(h.entries, func(e historyEntry) bool {
			return e.Destination == destination && (e.Reason == "") == (reason == "")
		})
	}
	i := find()
	if i < 0 && len(h.entries) >= MaxDestinations {
		destination = OtherDestinations
		i = find()
	}
	if i >= 0 {
		h.entries[i].Count++
		return
	}
	first := Event{destination, reason, 1}
	h.entries = append(h.entries, historyEntry{first, 1})
	h.report(first)
}

// flush reports the connections that have not been reported yet.
func (h *history) flush() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range h.entries {
		if e := &h.entries[i]; e.Count > e.reported {
			h.report(Event{e.Destination, e.Reason, e.Count - e.reported})
			e.reported = e.Count
		}
	}
}

// flushUntil calls flush periodically until ctx is done.
func (h *history) flushUntil(ctx context.Context) {
	tick := time.NewTicker(reportInterval)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		h.flush()
	}
}

// Totals returns the denied and observed connections so far, in order of first use.
func (p *Proxy) Totals() (events []Event) {
	p.history.mu.Lock()
	defer p.history.mu.Unlock()
	for _, e := range p.history.entries {
		events = append(events, e.Event)
	}
	return events
}
