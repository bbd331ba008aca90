package supervise

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// A State is the lifecycle state of a part.
type State string

const (
	Waiting State = "waiting" // not started yet, or about to be restarted
	Running State = "running"
	Stopped State = "stopped" // stopped on request, or a temporary part that finished
	Failed  State = "failed"  // ended with an error and not restarted yet
	Stuck   State = "stuck"   // did not stop within its timeout
)

// A part is a child of a supervisor: either a function or a nested supervisor.
type part struct {
	owner    *Supervisor
	name     string
	run      func(context.Context) error
	lifetime Lifetime
	timeout  time.Duration // time allowed for stopping
	child    *Supervisor   // nil for a leaf

	mu       sync.Mutex
	state    State
	since    time.Time // time of the last state change
	restarts int
	last     error              // most recent failure
	cancel   context.CancelFunc // cancels the current run
	done     chan struct{}      // closed when the current run ends; nil before the first run
	below    error              // error for stuck descendants
}

// set changes the state. If err is not nil, it is recorded as the most recent failure.
func (p *part) set(state State, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state, p.since = state, time.Now()
	if err != nil {
		p.last = err
	}
}

// start marks the part as running and returns a function that runs it until it fails or is stopped.
func (p *part) start(ctx context.Context) func() error {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	p.mu.Lock()
	p.cancel, p.done = cancel, done
	p.mu.Unlock()
	p.set(Running, nil)
	return func() error {
		defer close(done)
		defer cancel()
		return p.recordExit(ctx, Contain(func() error { return p.run(ctx) }))
	}
}

// recordExit updates the state after run has returned err. It returns the failure, or nil if the
// part did not fail.
func (p *part) recordExit(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		p.set(Stopped, p.atStop(err))
		return nil //nolint:nilerr // it was told to stop
	case err == nil && p.lifetime == Temporary:
		p.set(Stopped, nil)
		return nil
	case err == nil:
		err = errEnded
	}
	p.set(Failed, err)
	return err
}

// atStop filters the error of a part that was asked to stop. Only panics and ErrStuck are retained.
func (p *part) atStop(err error) error {
	switch {
	case isPanic(err):
		p.owner.report(p.name, err, false)
		return err
	case errors.Is(err, ErrStuck):
		p.mu.Lock()
		defer p.mu.Unlock()
		p.below = err
		return err
	default:
		return nil
	}
}

func isPanic(err error) bool {
	_, ok := errors.AsType[*Panic](err)
	return ok
}

// restarted counts a restart of a permanent part and marks it as waiting.
func (p *part) restarted() {
	if p.lifetime == Temporary {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.restarts++
	p.state, p.since = Waiting, time.Now()
}

// finished reports whether the part is temporary and has already been started.
func (p *part) finished() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lifetime == Temporary && p.state != Waiting
}

// stop stops the parts one at a time in reverse order. It abandons any part that does not return in
// time, and names all such parts in the error.
func stop(parts []*part) error {
	var errs []error
	for _, p := range slices.Backward(parts) {
		errs = append(errs, p.stop())
	}
	return errors.Join(errs...)
}

func (p *part) stop() error {
	p.mu.Lock()
	cancel, done := p.cancel, p.done
	p.mu.Unlock()
	if done == nil {
		return nil
	}
	cancel()
	late := time.NewTimer(p.timeout)
	defer late.Stop()
	select {
	case <-done:
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.below
	case <-late.C:
		p.set(Stuck, nil)
		return fmt.Errorf("%s %w (%v)", p.name, ErrStuck, p.timeout)
	}
}
