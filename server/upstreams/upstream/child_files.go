package upstream

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// Files sends a query about the files of stdio servers to a node.
func (u *Upstreams) Files(ctx context.Context, node string, q homes.Query) (homes.Report, error) {
	return u.hosting.files.Query(ctx, node, q)
}

// MoveHome calls homes.Store.Move.
func (u *Upstreams) MoveHome(ctx context.Context, t homes.Transfer) (homes.Transferred, error) {
	return u.hosting.files.Move(ctx, t)
}

// RestoreHome calls homes.Store.Restore.
func (u *Upstreams) RestoreHome(ctx context.Context, t homes.Transfer) (homes.Transferred, error) {
	return u.hosting.files.Restore(ctx, t)
}

func (up *upstream) keepsFiles() bool { return up.rec.Files == record.FilesKeep }

// filesNode returns the node to which the process in slot is bound, or "".
func (up *upstream) filesNode(slot string) string {
	if !up.keepsFiles() {
		return ""
	}
	return up.ups.hosting.files.NodeOf(up.rec.Alias, slot)
}

// awaitsTransfer reports whether the process for k cannot start yet, because its home is being moved or restored.
func (up *upstream) awaitsTransfer(k sessionKey) bool {
	files := up.ups.hosting.files
	return up.keepsFiles() && files != nil && files.Transferring(up.rec.Alias, k.childSlot())
}

// awaitReturn waits while the caller's home returns from a node that a restore of the cluster has left behind.
func (up *upstream) awaitReturn(ctx context.Context, c *Caller) error {
	files := up.ups.hosting.files
	if !up.keepsFiles() || files == nil {
		return nil
	}
	k, _ := up.keyFor(c)
	return files.AwaitReturn(ctx, up.rec.Alias, k.childSlot())
}

// isMisplaced reports whether the process in slot has files on another node.
func (up *upstream) isMisplaced(slot string) bool {
	node := up.filesNode(slot)
	return node != "" && node != up.ups.hosting.self
}

// writesSharedPath reports whether the server has written to a path that all its processes use.
func (up *upstream) writesSharedPath() bool {
	return up.keepsFiles() && up.ups.hosting.files.Shared(up.rec.Alias).Written
}

// homeError converts the reason why the process for k cannot use its files.
func (up *upstream) homeError(k sessionKey, sl *stdio.Slot, err error) error {
	switch kind := fault.Of(err); {
	case err == nil:
		return nil
	case errors.Is(err, homes.ErrElsewhere), kind == fault.Conflict, kind == fault.Precondition, up.ctx.Err() != nil:
		up.ups.children.requestReconcile(sl.Name)
		return errNotHeld(sl.Name)
	case fault.As(err).Hint == "":
		return up.startFailed(sl, err)
	case k.mode == modeShared: // its supervisor must back off
		sl.RecordFailure(fault.As(err).Message)
	}
	return err
}

// followFiles binds the files that a process writes outside calls, until it has exited.
func (up *upstream) followFiles(home *homes.Home, c *stdio.Child) {
	if home == nil {
		return
	}
	home.Started(homeProcess{c})
	up.ups.spawn(func() {
		up.checkFilesUntilExit(home, c)
		ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
		defer cancel()
		home.Close(ctx)
	})
}

// checkFilesUntilExit looks for new files whenever the process has run, and again after an error.
func (up *upstream) checkFilesUntilExit(home *homes.Home, c *stdio.Child) {
	var checked atomic.Uint64 // the activity before the last successful check
	due := make(chan struct{}, 1)
	stopChecks := up.checkRegularly(func() {
		if c.Proc.Activity() != checked.Load() {
			wait.Wake(due)
		}
	})
	defer stopChecks()
	for {
		select {
		case <-due:
		case <-c.Proc.Done():
			return
		}
		activity := c.Proc.Activity()
		ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
		err := home.Check(ctx)
		cancel()
		if err != nil {
			up.log.Debug("cannot bind the files of a process yet", "claim", c.Slot.Name, "error", err)
			continue
		}
		checked.Store(activity)
	}
}

// stopForHandOff stops the process of a slot, and binds the files that it has saved, before its claim is given up.
func (cs *childManager) stopForHandOff(ctx context.Context, sl *stdio.Slot) {
	sl.BlockAndStop()
	if alias, slot, ok := record.ParseChildClaim(sl.Name); ok && cs.ups.hosting.files != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		cs.ups.hosting.files.CloseSlot(ctx, alias, slot)
	}
}

// beginRequest returns an error if the process must not receive a request, because it would not serve its files.
func (l *childLink) beginRequest(ctx context.Context) error {
	err := l.home.Begin(ctx)
	if errors.Is(err, homes.ErrElsewhere) {
		l.manager.requestReconcile(l.child.Slot.Name)
		return errNotHeld(l.child.Slot.Name)
	}
	return err
}

// unboundError replaces the result of a request whose files may never be served.
func (up *upstream) unboundError(err error) error {
	return fault.New(fault.OutcomeUnknown, "upstream %q: cannot keep the files that the request may have written on node %s: %s",
		up.rec.Alias, up.ups.hosting.self, cmp.Or(fault.As(err).Message, err.Error())).
		WithHint("%s", cmp.Or(fault.As(err).Hint, "check whether the change is there before you repeat it")).WithDetail("upstream", up.rec.Alias)
}

// filesUnavailable returns the error for a request that has waited in vain for the node with its files.
func (up *upstream) filesUnavailable(slot string, cause error) error {
	f := up.ups.hosting.files.UnavailableError(up.rec.Alias, slot, up.failoverTimeout())
	f.Cause = cause
	return f.WithDetail("upstream", up.rec.Alias).After(time.Second)
}
