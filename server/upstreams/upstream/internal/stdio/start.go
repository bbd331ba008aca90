package stdio

import (
	"context"
	"reflect"
	"time"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// A startAttempt tracks a process until its first response. The node owns the start, so it
// continues even if the waiting callers give up.
type startAttempt struct {
	startedAt time.Time
	first     bool          // first run of the command on this node, which may install the server
	done      chan struct{} // closed when the start ends
}

// BeginStart marks the slot as starting until end is called.
func (sl *Slot) BeginStart() (end func()) {
	s := &startAttempt{startedAt: time.Now(), done: make(chan struct{})}
	sl.mu.Lock()
	sl.start = s
	sl.mu.Unlock()
	return func() {
		sl.mu.Lock()
		if sl.start == s {
			sl.start = nil
		}
		sl.mu.Unlock()
		close(s.done)
	}
}

// Starting returns a channel that is closed when the start in progress ends, or nil if there is
// none.
func (sl *Slot) Starting() <-chan struct{} {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.start == nil {
		return nil
	}
	return sl.start.done
}

// Installing reports whether the slot is starting a server that may be installing itself.
func (sl *Slot) Installing() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.start != nil && sl.start.first && sl.child != nil
}

// A commandState is this node's state for one configured command.
type commandState struct {
	lastStarted process.Command // the command as of its last successful start
	installDone chan struct{}   // closed when the first start ends; nil if none is in progress
}

// AwaitInstall waits if another process is performing the first start of the command, because
// concurrent installations interfere with each other. It reports whether the command has run on
// this node in its current form. The caller must call finish when the start succeeds or fails.
func (t *Table) AwaitInstall(ctx context.Context, name string, command process.Command) (ran bool, finish func(responded bool), err error) {
	t.mu.Lock()
	p := t.commands[name]
	if p == nil {
		p = new(commandState)
		t.commands[name] = p
	}
	ran = reflect.DeepEqual(p.lastStarted, command)
	before := p.installDone
	var installing chan struct{}
	if !ran && before == nil {
		installing = make(chan struct{})
		p.installDone = installing
	}
	t.mu.Unlock()
	if !ran && before != nil {
		select {
		case <-before:
		case <-ctx.Done():
			return false, nil, context.Cause(ctx)
		}
		t.mu.Lock()
		ran = reflect.DeepEqual(p.lastStarted, command)
		t.mu.Unlock()
	}
	return ran, func(responded bool) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if p.lastStarted = command; !responded {
			p.lastStarted = process.Command{} // the next start counts as a first start
		}
		if installing != nil {
			p.installDone = nil
			close(installing)
		}
	}, nil
}

// HasRun reports whether the last start under name has succeeded.
func (t *Table) HasRun(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.commands[name] != nil && t.commands[name].lastStarted.Path != ""
}
