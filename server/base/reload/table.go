package reload

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// Rules describes one set of rules that decide calls. Most sets need only the first five fields.
type Rules struct {
	Name       string           // of the worker
	Supervisor string           // of the worker
	Kinds      []string         // the record kinds that the set holds in memory
	Changes    []fsm.ChangeKind // the changes after which the worker calls Load; fsm.ChangedAll is implied

	// Load makes the set at least as new as the changes that it has been notified of. It is called
	// concurrently.
	Load func(context.Context) error

	// Changed, if not nil, receives every change of the replica, and must not block.
	Changed func([]fsm.Change)

	// Run, if not nil, is the worker of a set that has its own loop. Such a set needs no Changes.
	Run func(context.Context) error

	// Health, if not nil, is a separate readiness check, which has the name of the set.
	Health func() error

	// Unusable, if not nil, returns an error while calls must be rejected. It is for a set that depends
	// on an outside service, whose outage must not hold up the other sets. Table.Load skips such a set.
	Unusable func() error

	wake chan struct{} // capacity 1
}

var everything = []fsm.Change{{Kind: fsm.ChangedAll}}

func (r *Rules) notify(changes []fsm.Change) {
	if r.Changed != nil {
		r.Changed(changes)
	}
	if r.Run == nil && slices.ContainsFunc(changes, func(c fsm.Change) bool { return c.Kind == fsm.ChangedAll || slices.Contains(r.Changes, c.Kind) }) {
		wait.Wake(r.wake)
	}
}

// Work keeps the set in sync until ctx is done. It starts with a full reload, because a worker that
// failed during a load can have lost changes.
func (r *Rules) Work(ctx context.Context) error {
	r.notify(everything)
	if r.Run != nil {
		return r.Run(ctx)
	}
	return Follow(ctx, r.wake, r.Load)
}

// A Table lists the sets of rules of a node. The zero Table is empty, so that it can be passed to
// components that are built before the sets. It is safe for concurrent use.
type Table struct{ rows atomic.Pointer[[]*Rules] }

// Fill sets the rows, and invalidates everything that they have read before.
func (t *Table) Fill(rows []*Rules) {
	for _, r := range rows {
		r.wake = make(chan struct{}, 1)
	}
	t.rows.Store(&rows)
	t.Changed(everything)
}

// Rows returns the sets, in the order of Fill.
func (t *Table) Rows() []*Rules {
	if rows := t.rows.Load(); rows != nil {
		return *rows
	}
	return nil
}

// Changed passes changes of the replica to every set (see raftnode.Node.Watch). It does not block.
func (t *Table) Changed(changes []fsm.Change) {
	for _, r := range t.Rows() {
		r.notify(changes)
	}
}

// Load loads every set that needs only the replica.
func (t *Table) Load(ctx context.Context) error { return t.load(ctx, false) }

// LoadExternal loads every set that depends on an outside service.
func (t *Table) LoadExternal(ctx context.Context) error { return t.load(ctx, true) }

func (t *Table) load(ctx context.Context, external bool) (err error) {
	for _, r := range t.Rows() {
		if (r.Unusable != nil) == external {
			err = errors.Join(err, r.Load(ctx))
		}
	}
	return err
}

// Unusable returns the error of the first set under which calls must be rejected, or nil.
func (t *Table) Unusable() error {
	for _, r := range t.Rows() {
		if r.Unusable == nil {
			continue
		}
		if err := r.Unusable(); err != nil {
			return err
		}
	}
	return nil
}
