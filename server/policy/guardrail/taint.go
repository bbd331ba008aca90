package guardrail

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// leaderWait is how long a message waits for a leader to read or write taints.
const leaderWait = 10 * time.Second

// TaintKeyOf returns the key of a caller's taints. It ignores a client name that the client chose
// itself, because changing the name must not clear a taint.
func TaintKeyOf(c *exchange.Caller) record.TaintKey {
	if c.SelfReported {
		return record.TaintKey{User: c.Principal}
	}
	return record.TaintKey{User: c.Principal, Client: c.ClientID}
}

// readTaints returns a caller's live taints and the log time. It reflects every taint that any node
// committed before the call.
func (g *Guardrails) readTaints(ctx context.Context, key record.TaintKey) ([]record.Taint, record.LogTime, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	view, _, err := g.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return nil, 0, fmt.Errorf("%w: %w", publicError("cannot read your taints, because this node has no contact with a leader"), err)
	}
	defer view.Close()
	stored, err := view.Taints(0, key)
	return stored.Live(view.Meta().LogTime), view.Now(g.replica.Now()), err
}

// callerTaints returns the names of the caller's taints. It reads them once for each message.
func (in *Inspection) callerTaints(ctx context.Context) ([]string, error) {
	if in.taints != nil {
		return in.taints, nil
	}
	live, _, err := in.g.readTaints(ctx, TaintKeyOf(in.call.Caller))
	if err != nil {
		return nil, err
	}
	names := []string{}
	for _, t := range live {
		names = append(names, t.Name)
	}
	if in.trial != nil {
		names = append(names, in.trial.taints...)
	}
	in.taints = names
	return names, nil
}

// taint gives the caller the taint of r before p is delivered.
func (in *Inspection) taint(ctx context.Context, r *Rule, p *payload) (finding, error) {
	// A log message outside a call may be unrelated to the scope, and can go to several callers.
	if in.call.Caller == nil || in.call.What == "" && p.method == mcp.LogMessage {
		return finding{action: record.ActionBlock, reason: "the message belongs to no call"}, nil
	}
	f := finding{action: decisionTaint, counts: map[string]uint64{r.Taint: 1}}
	if r.Observe || in.trial != nil || in.call.Stored {
		return f, nil
	}
	return f, in.g.putTaint(ctx, TaintKeyOf(in.call.Caller), r.Taint, cmp.Or(r.For.Std(), record.DefaultTaintPeriod))
}

// putTaint ensures that a taint lasts for at least period. It writes 1.5 times the period, so a busy
// caller costs at most two commits per period.
func (g *Guardrails) putTaint(ctx context.Context, key record.TaintKey, name string, period time.Duration) error {
	live, now, err := g.readTaints(ctx, key)
	if err != nil {
		return err
	}
	until := now.Add(period)
	if slices.ContainsFunc(live, func(t record.Taint) bool { return t.Name == name && t.Expires >= until }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	_, err = g.replica.Propose(ctx, raftnode.Request{Actor: g.c.Actor, Command: &fsm.PutTaint{Key: key, Name: name, For: uint64(period.Milliseconds() * 3 / 2)}})
	switch {
	case err == nil:
		return nil
	case fault.Of(err) == fault.Quota:
		return publicError("cannot record the taint: " + fault.As(err).Message)
	default:
		return fmt.Errorf("%w: %w", publicError("cannot record the taint"), err)
	}
}

const (
	minPurgePause = 250 * time.Millisecond
	purgeShare    = 50 // the pause is at least this many times as long as the scan
)

// PurgeTaints removes expired taints until ctx is done. It runs on the leader. Its commands also
// advance log time, without which a taint would not expire in an idle cluster.
func (g *Guardrails) PurgeTaints(ctx context.Context, term raftnode.Term) error {
	for {
		began := time.Now()
		expired, next, err := g.expiredTaints(ctx)
		if err != nil {
			return err
		}
		pause := max(minPurgePause, purgeShare*time.Since(began))
		for keys := range slices.Chunk(expired, fsm.MaxPurgeBatch) {
			if _, err := g.replica.Propose(ctx, raftnode.Request{Actor: g.c.Actor, Term: uint64(term), Command: &fsm.DropTaints{Keys: keys, Expired: true}}); err != nil {
				return err
			}
		}
		var due <-chan time.Time
		if next != 0 {
			due = time.After(time.Until(next.Time()))
		}
		if wait.Sleep(ctx, pause) != nil {
			return nil
		}
		select {
		case <-due:
		case <-g.taintChanged:
		case <-ctx.Done():
			return nil
		}
	}
}

// expiredTaints returns the callers that have an expired taint, and the earliest expiry, or 0 if
// there are no taints.
func (g *Guardrails) expiredTaints(ctx context.Context) (expired []record.TaintKey, next record.LogTime, err error) {
	view, _, err := g.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, 0, err
	}
	defer view.Close()
	now := view.Now(g.replica.Now())
	for caller, err := range view.TaintedCallers(0, nil, "") {
		if err != nil {
			return nil, 0, err
		}
		if len(caller.Live(now)) < len(caller.List) {
			expired = append(expired, caller.Key)
		}
		for _, t := range caller.List {
			next = min(cmp.Or(next, t.Expires), t.Expires)
		}
	}
	return expired, view.Date(next), nil
}
