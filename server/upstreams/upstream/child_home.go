package upstream

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// LocateHome asks a node what a change would do to the home of a stdio upstream.
func (u *Upstreams) LocateHome(ctx context.Context, node string, change homes.Change) (homes.Location, error) {
	return u.hosting.files.Locate(ctx, node, change)
}

// openHome gives command the directories for the process of k, which serves c. It returns nil if none of them
// outlasts the process.
func (up *upstream) openHome(ctx context.Context, k sessionKey, c *Caller, sl *stdio.Slot, command *process.Command) (*homes.Home, error) {
	files := up.ups.hosting.files
	if files == nil || up.ups.config.trial {
		homes.Prepare(command, &up.rec)
		return nil, nil
	}
	owner := record.FilesID{Alias: up.rec.Alias, User: k.principal, Holder: k.holder}
	if k.mode == modePerSession { // its key has no holder
		owner.Holder = c.holder
	}
	home, err := files.Open(ctx, &up.rec, k.childSlot(), owner, command)
	if err != nil {
		return nil, up.homeError(k, sl, err)
	}
	if err := home.RecordSharedKey(ctx, &up.rec, command); err != nil {
		home.Close(ctx)
		return nil, up.homeError(k, sl, err)
	}
	return home, nil
}

// homeProcess implements homes.Process.
type homeProcess struct{ child *stdio.Child }

func (p homeProcess) Kill() {
	p.child.MarkStopping()
	p.child.Proc.Kill("its files were moved or deleted")
	<-p.child.Proc.Done()
}

func (p homeProcess) Drain()                          { p.child.Drain() }
func (p homeProcess) Pause(ctx context.Context) error { return p.child.Proc.Pause(ctx) }
func (p homeProcess) Resume()                         { p.child.Proc.Resume() }
