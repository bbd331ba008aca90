package supervise

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/thejerf/suture/v4"

	"github.com/mcpraft/mcpraft/internal/wait"
)

// Run starts the tree and supervises it until ctx is done. It then stops the parts and returns nil.
// If the supervisor gives up, Run returns the reason, and the caller should log it and exit the
// process. Run may be called again after it returns, unless the error is ErrStuck.
func (s *Supervisor) Run(ctx context.Context) error { return s.run(ctx) }

func (s *Supervisor) run(ctx context.Context) error {
	s.begin()
	// Detach from ctx so that the parts are canceled one at a time, in order.
	base, cancel := context.WithCancel(context.WithoutCancel(ctx))
	tree := suture.New(s.name, suture.Spec{
		EventHook:         func(suture.Event) {}, // report logs failures in more detail
		PassThroughPanics: true,                  // parts recover their own panics
		FailureThreshold:  math.MaxFloat64,       // no backoff; the supervisor gives up instead
		Timeout:           s.timeout(),           // longer than the ordered stop can take
	})
	for _, u := range s.units() {
		tree.Add(u)
	}
	served := tree.ServeBackground(base)
	_ = wait.For(ctx, s.aborted)
	err := s.end()
	cancel()
	<-served //nolint:errcheck // parts report what they fail of
	return err
}

func (s *Supervisor) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running {
		panic("supervise: " + s.name + " runs already")
	}
	s.running, s.since, s.stopping = true, time.Now(), false
	s.abortErr, s.aborted, s.restarts = nil, make(chan struct{}), nil
	for _, p := range s.parts {
		p.set(Waiting, nil)
	}
}

// end stops the parts and returns the reason the supervisor gave up, if it did.
func (s *Supervisor) end() error {
	s.mu.Lock()
	s.stopping = true
	s.mu.Unlock()
	stuck := stop(s.parts)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running, s.since = false, time.Now()
	if stuck != nil && !errors.Is(s.abortErr, ErrStuck) {
		s.abortErr = errors.Join(s.abortErr, stuck)
	}
	if s.abortErr != nil {
		return fmt.Errorf("supervisor %s gave up: %w", s.name, s.abortErr)
	}
	return nil
}

// abort ends the current run with err, unless it is already ending.
func (s *Supervisor) abort(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.abortErr == nil && !s.stopping {
		s.abortErr = err
		close(s.aborted)
	}
}

// start begins a run of p, or returns nil if p must not be started again.
func (s *Supervisor) start(ctx context.Context, p *part) func() error {
	s.mu.Lock() // ensures that end sees every part that was started
	defer s.mu.Unlock()
	if s.stopping || s.abortErr != nil || p.finished() {
		return nil
	}
	return p.start(ctx)
}

// allowRestart reports whether another restart is within the restart limit, and counts it if so.
func (s *Supervisor) allowRestart() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping || s.abortErr != nil {
		return false
	}
	now := time.Now()
	s.restarts = slices.DeleteFunc(s.restarts, func(t time.Time) bool { return now.Sub(t) > restartSpan })
	if len(s.restarts) >= maxRestarts {
		return false
	}
	s.restarts = append(s.restarts, now)
	return true
}

// A unit is a group of parts that suture restarts together: a single part with OneForOne, or all
// parts with OneForAll.
type unit struct {
	s     *Supervisor
	parts []*part
}

func (s *Supervisor) units() []*unit {
	if s.strategy == OneForAll {
		return []*unit{{s, s.parts}}
	}
	var units []*unit
	for _, p := range s.parts {
		units = append(units, &unit{s, []*part{p}})
	}
	return units
}

// String returns the supervisor's name, so that suture does not print the whole subtree.
func (u *unit) String() string { return u.s.name }

// Serve runs the unit once. suture calls it again if it returns an error other than
// ErrDoNotRestart.
func (u *unit) Serve(ctx context.Context) error {
	failed, err := u.runParts(ctx)
	if failed == nil {
		return suture.ErrDoNotRestart
	}
	stuck := stop(u.parts)
	restart := stuck == nil && !errors.Is(err, ErrStuck) && u.s.allowRestart()
	u.s.report(failed.name, err, restart)
	switch {
	case restart:
		for _, p := range u.parts {
			p.restarted()
		}
		return err
	case stuck != nil:
		u.s.abort(stuck)
	case errors.Is(err, ErrStuck):
		u.s.abort(err)
	default:
		u.s.abort(fmt.Errorf("more than %d restarts in %v, most recently of %s: %w", maxRestarts, restartSpan, failed.name, err))
	}
	return suture.ErrDoNotRestart
}

// runParts starts the parts and returns the first permanent part that fails. It returns nil if all
// parts end without such a failure, or if ctx is done, which happens only after they were stopped.
func (u *unit) runParts(ctx context.Context) (*part, error) {
	type end struct {
		p   *part
		err error
	}
	ends := make(chan end, len(u.parts))
	alive := 0
	for _, p := range u.parts {
		if life := u.s.start(ctx, p); life != nil {
			alive++
			go func() { ends <- end{p, life()} }() // stop waits for this goroutine
		}
	}
	for ; alive > 0; alive-- {
		select {
		case e := <-ends:
			if e.err != nil && e.p.lifetime == Permanent {
				return e.p, e.err
			}
			u.s.report(e.p.name, e.err, false)
		case <-ctx.Done():
			return nil, nil
		}
	}
	return nil, nil
}

// report logs a failure of the named part and passes it to Options.Failed.
func (s *Supervisor) report(name string, err error, restarts bool) {
	if err == nil {
		return
	}
	f := Failure{Path: s.path(name), Err: err, Restarts: restarts}
	s.o.Logger.Error("component failed", "part", f.Path, "error", err, "restarts", restarts)
	if s.o.Failed != nil {
		s.o.Failed(f)
	}
}
