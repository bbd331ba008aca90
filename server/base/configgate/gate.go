// Package configgate lets a client message be decided under one configuration, although access
// rules, rate limits, the catalog and other parts are reloaded separately.
//
// A switch is a change to several parts in one step, such as an applied plan or a restore. A [Gate]
// works like a sequence lock on the count of switches. Start [Gate.Run] first. A reader calls
// [Gate.Enter], reads any parts, and calls [Ticket.Check] before it acts on what it has read. If
// Check fails, the reader starts again.
package configgate

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	maxWait   = 5 * time.Second       // for a reload, in Enter
	loadRetry = 50 * time.Millisecond // pause after a failed reload
)

// MaxAttempts limits how often a reader starts with a new Ticket.
const MaxAttempts = 8

// ErrSwitched means that the configuration changed during a decision. Nothing was executed.
var ErrSwitched = fault.New(fault.Unavailable, "cannot handle the message: this node is loading a new configuration").
	WithHint("try again, or use another node").After(time.Second)

// A Source counts switches. *raftnode.Node implements it.
type Source interface {
	// Switches returns a count that is never zero and rises before a switch becomes visible.
	Switches() uint64

	// AppliedSwitches returns the count of the switches that every part has been notified of, and a
	// channel that receives a value after that count rises.
	AppliedSwitches() (uint64, <-chan struct{})
}

// A Gate holds back readers while the parts of the configuration are reloaded.
type Gate struct {
	Source Source
	load   func(context.Context) error

	loaded atomic.Pointer[load] // nil before the first reload

	mu   sync.Mutex
	next chan struct{} // closed after the next reload; nil if no reader waits
}

// New returns a Gate. load makes every part at least as new as the changes that it has been notified of.
func New(source Source, load func(context.Context) error) *Gate {
	return &Gate{Source: source, load: load}
}

// A load is a completed reload.
type load struct {
	source   Source
	switches uint64
	ended    time.Time
}

// Run reloads the configuration at the start and after each switch, until ctx is done.
func (g *Gate) Run(ctx context.Context) error {
	for {
		var retry <-chan time.Time
		switches, rose := g.Source.AppliedSwitches()
		if err := g.load(ctx); err != nil { // each part logs its own failures
			retry = time.After(loadRetry)
		} else {
			g.publish(&load{g.Source, switches, time.Now()})
		}
		select {
		case <-rose:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
	}
}

func (g *Gate) publish(l *load) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.loaded.Store(l)
	if g.next != nil {
		close(g.next)
		g.next = nil
	}
}

// nextLoad returns a channel that is closed after the next reload.
func (g *Gate) nextLoad() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.next == nil {
		g.next = make(chan struct{})
	}
	return g.next
}

// TryEnter returns a Ticket, or false if the latest switch has not been loaded yet.
func (g *Gate) TryEnter() (Ticket, bool) {
	t := Ticket{g.loaded.Load()}
	return t, t.load != nil && t.Check() == nil
}

// Enter waits until the latest switch has been loaded, and returns a Ticket. It returns ErrSwitched
// if that takes too long or ctx is done.
func (g *Gate) Enter(ctx context.Context) (Ticket, error) {
	if t, ok := g.TryEnter(); ok {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	for {
		next := g.nextLoad()
		if t, ok := g.TryEnter(); ok {
			return t, nil
		}
		if wait.For(ctx, next) != nil {
			return Ticket{}, ErrSwitched
		}
	}
}

// A Ticket identifies the configuration under which a reader entered. The zero Ticket is always
// valid.
type Ticket struct{ load *load }

// Check returns nil if everything that the reader has read since it entered belongs to one
// configuration. Otherwise it returns ErrSwitched.
func (t Ticket) Check() error {
	if t.load != nil && t.load.source.Switches() != t.load.switches {
		return ErrSwitched
	}
	return nil
}

// LoadedAfter reports whether the configuration of t was not yet complete at the given time.
func (t Ticket) LoadedAfter(at time.Time) bool { return t.load != nil && !t.load.ended.Before(at) }
