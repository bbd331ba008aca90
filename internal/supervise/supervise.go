// Package supervise keeps the long-lived parts of the process running. A [Supervisor] starts its
// parts, restarts those that fail, and stops them in reverse order. Supervisors form a tree.
//
// The suture library performs the restarts. This package adds restart strategies, a restart limit
// and ordered shutdown, because suture restarts each service independently and indefinitely, and
// stops all services concurrently.
//
//	root := supervise.New("mcpraft", supervise.OneForOne, options)
//	core := supervise.New("core", supervise.OneForAll, options)
//	core.Add("registry", registry.Run, supervise.Permanent)
//	root.AddSupervisor(core)
//	err := root.Run(ctx)
//
// # Guarantees
//
// Parts start in the order in which they were added, without waiting for each other to be ready.
// They stop one at a time in reverse order. A part fails if it panics or returns before its context
// is done. With [OneForOne], the failed part is restarted. With [OneForAll], all parts of the
// supervisor are stopped and restarted, because they share state that may be corrupt. A [Temporary]
// part is never restarted by its supervisor.
//
// A supervisor gives up if it needs more than 5 restarts within 10 seconds. It stops its parts and
// fails as a part of its parent. When the root gives up, Run returns and the process should exit.
//
// A part must return within 5 seconds after its context is done. Otherwise it is abandoned and the
// whole tree gives up immediately, because running two instances of a part would be worse than
// restarting the process.
//
// A panic counts as an error, and its stack is logged. This includes panics in goroutines that a
// part starts through a [Crew]. Run waits for every part that is not stuck. Parts cannot be added
// to a running supervisor.
package supervise

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// A Strategy determines which parts a supervisor restarts after a failure.
type Strategy string

const (
	OneForOne Strategy = "one_for_one" // only the part that failed
	OneForAll Strategy = "one_for_all" // all parts
)

// A Lifetime determines whether a part is restarted.
type Lifetime string

const (
	Permanent Lifetime = "permanent" // always restarted
	Temporary Lifetime = "temporary" // never restarted; may end with or without an error
)

// Supervision limits.
const (
	maxRestarts = 5                // per supervisor within restartSpan
	restartSpan = 10 * time.Second // window for maxRestarts
	stopTimeout = 5 * time.Second  // per part
)

// ErrStuck indicates that a part did not stop in time.
var ErrStuck = errors.New("did not stop in time")

// errEnded is the failure of a permanent part that returned nil.
var errEnded = errors.New("stopped unexpectedly")

// Options configures a supervisor.
type Options struct {
	Logger *slog.Logger // nil means discard

	// Failed, if not nil, is called after each failure is logged, for example to update metrics. It
	// may be called concurrently.
	Failed func(Failure)
}

// A Failure describes the failure of a part.
type Failure struct {
	Path     string // names from the root, joined by "/"
	Err      error  // a *Panic if the part panicked
	Restarts bool   // the part will be restarted, alone or with its siblings
}

// A Supervisor is an inner node of the tree. Add its parts, and then either call Run or add it to
// another supervisor.
type Supervisor struct {
	name     string
	strategy Strategy
	o        Options
	parts    []*part // in start order; immutable once running

	mu       sync.Mutex // acquire before part.mu
	parent   *Supervisor
	running  bool
	since    time.Time     // time when running last changed
	stopping bool          // no more parts may be started
	abortErr error         // reason for giving up the current run; nil until then
	aborted  chan struct{} // closed when abortErr is set
	restarts []time.Time   // times of recent restarts, at most maxRestarts
}

// New returns a supervisor without parts. It panics if strategy is unknown.
func New(name string, strategy Strategy, o Options) *Supervisor {
	if strategy != OneForOne && strategy != OneForAll {
		panic(fmt.Sprintf("supervise: unknown strategy %q", strategy))
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &Supervisor{name: name, strategy: strategy, o: o}
}

// Add adds a part. run must work until its context is done and then return; its result is ignored
// at that point. run is never called concurrently with itself.
func (s *Supervisor) Add(name string, run func(context.Context) error, lifetime Lifetime) {
	s.add(&part{name: name, run: run, lifetime: lifetime, timeout: stopTimeout})
}

// AddSupervisor adds child as a permanent part. Add the child's parts first.
func (s *Supervisor) AddSupervisor(child *Supervisor) {
	child.mu.Lock()
	child.parent = s
	child.mu.Unlock()
	s.add(&part{name: child.name, run: child.run, lifetime: Permanent, child: child, timeout: child.timeout()})
}

func (s *Supervisor) add(p *part) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running {
		panic(fmt.Sprintf("supervise: cannot add %s to %s, which is already running", p.name, s.name))
	}
	p.owner = s
	p.set(Waiting, nil)
	s.parts = append(s.parts, p)
}

// timeout returns the time allowed for s to stop, given that its parts stop sequentially.
func (s *Supervisor) timeout() time.Duration {
	sum := time.Second // allowance for the supervisor's overhead
	for _, p := range s.parts {
		sum += p.timeout
	}
	return sum
}

// path returns the slash-separated path from the root to the given part of s.
func (s *Supervisor) path(part string) string {
	path := s.name + "/" + part
	for s = s.up(); s != nil; s = s.up() {
		path = s.name + "/" + path
	}
	return path
}

func (s *Supervisor) up() *Supervisor {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parent
}
