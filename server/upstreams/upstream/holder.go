package upstream

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// resolveHolder sets the holder whose sessions, processes and homes c uses. A caller that derives from another
// caller, or that another node has forwarded, has its holder already.
func (up *upstream) resolveHolder(c *Caller) error {
	if c.Request == nil || c.Request.Caller.Holding.Holder.IsZero() {
		return nil
	}
	holding := &c.Request.Caller.Holding
	c.holder = c.Request.Caller.UpstreamHolder()
	mayShareHome := c.holder.Delegate != 0 && holding.SharesUntil != 0
	if !mayShareHome || !up.servesAllClients() || !up.keepsFiles() {
		return nil
	}
	id := record.FilesID{Alias: up.rec.Alias, User: c.Principal, Holder: c.holder.OfUser()}
	home, err := up.ups.hosting.files.Binding(id)
	if err != nil {
		return err
	}
	if home.Node != "" && holding.ReachesHome(&home) {
		c.holder = id.Holder
	}
	return nil
}

// A UserProcess is a process on this node that serves one user.
type UserProcess struct {
	User       record.Principal
	Holder     record.Holder  // not set if PerSession is
	PerSession bool           // the process serves one session of the user
	Acquired   record.LogTime // when this node got its claim

	// Stop stops the process without waiting for its calls, and releases its claim. Its home remains.
	Stop func(ctx context.Context, reason string)
}

// UserProcesses lists the processes on this node that serve one user each.
func (u *Upstreams) UserProcesses() []UserProcess {
	var list []UserProcess
	for _, up := range u.all() {
		for _, k := range up.userProcessKeys() {
			claim, err := u.hosting.claims.Known(up.claimName(k))
			if err != nil || claim.Node != u.hosting.self {
				continue
			}
			list = append(list, UserProcess{
				User:       k.principal,
				Holder:     k.holder,
				PerSession: k.mode == modePerSession,
				Acquired:   claim.Acquired,
				Stop:       func(ctx context.Context, reason string) { up.stopUserProcess(ctx, k, reason) },
			})
		}
	}
	return list
}

func (up *upstream) userProcessKeys() []sessionKey {
	if !up.processes || up.ups.hosting.claims == nil {
		return nil
	}
	up.mu.Lock()
	defer up.mu.Unlock()
	var keys []sessionKey
	for k := range up.sessions {
		if k.mode != modeShared && k.principal != record.Catalog {
			keys = append(keys, k)
		}
	}
	return keys
}

func (up *upstream) stopUserProcess(ctx context.Context, k sessionKey, reason string) {
	name := up.claimName(k)
	up.log.Info("stopping a user's process", "claim", name, "reason", reason)
	up.ups.children.table.Slot(name).Log.Say("mcpraft: stopping, because " + reason)
	up.endHeld(ctx, k, nil)
}
