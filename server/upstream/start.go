package upstream

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/process"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/mcp"
)

const (
	// firstStart is how long a program that has not run on this node yet may take until it
	// answers: npx, uvx and docker run install it first.
	firstStart = 10 * time.Minute

	// laterStart is the same for one that has.
	laterStart = 30 * time.Second

	// startTold is how often a caller who waits for a start hears of it.
	startTold = 3 * time.Second

	// startAsked bounds the question to another node how far a start is.
	startAsked = time.Second
)

// A start is a process on its way to its first answer. It is the business of its node:
// callers wait for it, and may give up, and it goes on.
type start struct {
	begun time.Time
	first bool          // of its command on this node: it may install itself
	done  chan struct{} // closed at its end
}

// begin notes that a process of the slot is started from now on, until end.
func (sl *slot) begin() (end func()) {
	s := &start{begun: time.Now(), done: make(chan struct{})}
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

// starting is the start that is under way; nil: there is none.
func (sl *slot) starting() *start {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.start
}

// installs reports whether a program is being started that may install itself.
func (sl *slot) installs() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.start != nil && sl.start.first && sl.child != nil
}

// A program is what this node knows of one of its commands.
type program struct {
	ran     process.Command // as it was when a process of it has answered last
	install chan struct{}   // closed when the first start is over; nil: none is under way
}

// turn waits for the first start of a command, if another process of it is at that: two
// that install the same program get in each other's way. It reports whether the command has
// run here, as it is now; over must be called when the process has answered, or has not.
func (cs *children) turn(ctx context.Context, name string, command process.Command) (ran bool, over func(answered bool), err error) {
	cs.mu.Lock()
	p := cs.programs[name]
	if p == nil {
		p = new(program)
		cs.programs[name] = p
	}
	ran = reflect.DeepEqual(p.ran, command)
	before := p.install
	var mine chan struct{}
	if !ran && before == nil {
		mine = make(chan struct{})
		p.install = mine
	}
	cs.mu.Unlock()
	if !ran && before != nil {
		select {
		case <-before:
		case <-ctx.Done():
			return false, nil, context.Cause(ctx)
		}
		cs.mu.Lock()
		ran = reflect.DeepEqual(p.ran, command)
		cs.mu.Unlock()
	}
	return ran, func(answered bool) {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		if p.ran = command; !answered {
			p.ran = process.Command{} // the next start gets the time of a first one
		}
		if mine != nil {
			p.install = nil
			close(mine)
		}
	}, nil
}

// patience is how long a process may take until it answers. What its operator grants calls,
// it gets, too.
func (up *upstream) patience(ran bool) time.Duration {
	limit := firstStart
	if ran {
		limit = laterStart
	}
	return max(limit, milliseconds(up.rec.RequestTimeout), milliseconds(up.rec.FailoverTimeout))
}

// errStillStarting ends a part of the wait for a start.
var errStillStarting = errors.New("the process is still starting")

// await waits until the process of k has answered for the first time, for as long as its
// caller does, and tells sink how far it is if m has a progress token.
func (up *upstream) await(ctx context.Context, k key, c *Caller, m *mcp.Message, sink Sink) error {
	s := up.session(k)
	defer s.leave()
	if s.live(c.Attachment) != nil {
		return nil
	}
	defer trace.Wait(ctx, "the program to start").End(trace.Upstream, up.rec.Alias)
	for begun := time.Now(); s.live(c.Attachment) == nil; {
		waiting, cancel := context.WithTimeoutCause(ctx, startTold, errStillStarting)
		_, err := s.current(waiting, c, true)
		cancel()
		if !errors.Is(err, errStillStarting) {
			return err
		}
		if sink != nil {
			p := up.ups.children.slot(up.claim(k)).process()
			up.tellStart(p.outlook(), time.Since(begun), m, sink)
		}
	}
	return nil
}

// tellStart tells the caller of m, who has waited for so long, how the process stands.
func (up *upstream) tellStart(outlook string, waited time.Duration, m *mcp.Message, sink Sink) {
	token := mcp.Meta(m.Params(), mcp.MetaProgressToken)
	if token == nil {
		return
	}
	// Progress must grow, and what the process reports begins with 0 or 1.
	params := mcp.WithField(nil, token, mcp.MetaProgressToken)
	params = mcp.WithField(params, fmt.Appendf(nil, "%.3f", waited.Seconds()/1000), "progress")
	params = mcp.WithField(params, mcp.Quote("upstream "+up.rec.Alias+" "+outlook), "message")
	sink.Notification(mcp.Notification(mcp.Progress, params))
}

// outlook says how far a process is that has not answered yet.
func (p *Process) outlook() string {
	switch {
	case p.Starting == 0 && p.LastExit != "":
		return "is started again; before, its process ended: " + p.LastExit
	case p.Starting == 0:
		return "is about to be started"
	}
	said := fmt.Sprintf("is still starting, %d s", time.Since(time.UnixMilli(p.Starting)).Round(time.Second)/time.Second)
	if p.Said != "" {
		said += ": " + p.Said
	}
	return said
}

// overdue is why a caller whose time is up has no answer: the process of a claim has not
// answered to anybody yet. Nil: that is not why.
func (up *upstream) overdue(ctx context.Context, claim record.Claim) error {
	if !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startAsked)
	defer cancel()
	list, err := up.ups.Processes(ctx, claim.Node, up.rec.Alias)
	if err != nil {
		return nil //nolint:nilerr // it is not known
	}
	_, slot, _ := record.ParseChildClaim(claim.Name)
	for _, p := range list {
		if p.Slot == slot && (p.Starting != 0 || p.PID == 0) {
			return fault.New(fault.Unavailable, "upstream %q %s", up.rec.Alias, p.outlook()).
				WithHint("call again: the start goes on; mcpraft upstreams logs %s", up.rec.Alias).
				WithDetail("upstream", up.rec.Alias).After(startTold)
		}
	}
	return nil
}
