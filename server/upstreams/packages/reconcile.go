package packages

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	reconcileInterval = 5 * time.Second  // in addition to after each change; also the first delay after a failure
	maxRetryDelay     = 5 * time.Minute  // between failed installations
	unusedTimeout     = 70 * time.Minute // outlasts the longest drain of a process
)

// Changed receives the changes of the local replica. It does not block.
func (i *Installer) Changed(changes []fsm.Change) {
	if slices.ContainsFunc(changes, func(c fsm.Change) bool { return c.Kind == fsm.ChangedUpstream || c.Kind == fsm.ChangedAll }) {
		wait.Wake(i.wake)
	}
}

// Run installs the packages of the enabled upstreams in replica, and removes the installations that no lock
// names, until ctx is done. It calls announce when Installations changes.
func (i *Installer) Run(ctx context.Context, replica raftnode.Replica, announce func()) error {
	installs, ctx := supervise.NewCrew(ctx)
	defer installs.Stop()
	var announced []record.Installation
	for {
		if err := i.reconcile(ctx, replica, installs); err != nil {
			i.log.Debug("cannot read the packages of upstreams", "error", err)
		} else {
			i.removeUnused()
		}
		if now := i.Installations(); !slices.Equal(now, announced) {
			announced = now
			announce()
		}
		if wait.SleepOr(ctx, reconcileInterval, i.wake) != nil {
			return nil
		}
	}
}

func (i *Installer) reconcile(ctx context.Context, replica raftnode.Replica, installs *supervise.Crew) error {
	i.mu.Lock()
	unused := len(i.entries) == 0
	i.mu.Unlock()
	if unused && len(i.commands.Runners()) == 0 {
		return nil
	}
	view, _, err := replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	for u, err := range view.Upstreams(0, "") {
		if err != nil {
			return err
		}
		if e := i.claim(&u); e != nil {
			lock, err := view.LockFile(0, u.Alias, u.Lock())
			installs.Go(func() {
				p := &progress{upstream: u.Alias}
				if err == nil {
					err = i.installStored(ctx, &u, lock, p)
				}
				i.finish(e, u.Alias, err, p)
			})
		}
	}
	return nil
}

// claim marks the installations of u as needed. It returns the entry that the caller must install now, or nil.
func (i *Installer) claim(u *record.Upstream) *entry {
	if _, defined := i.commands.Get(u.Command); u.Package == nil || !defined {
		return nil
	}
	_, denied := i.runnerOf(u)
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, l := range u.Locks {
		i.entry(record.InstallationID(u.Command, l.Digest))
	}
	if u.Disabled || u.Lock() == nil {
		return nil
	}
	e := i.entry(u.Requirement().Installation)
	if denied != nil {
		e.problem, e.checked = problemOf(denied), false
		return nil
	}
	if e.checked || e.installing || time.Now().Before(e.retryAt) || i.installing == maxInstalls {
		return nil
	}
	e.installing = true
	i.installing++
	return e
}

func (i *Installer) installStored(ctx context.Context, u *record.Upstream, lock []byte, p *progress) error {
	runner, err := i.runnerOf(u)
	if err != nil {
		return err
	}
	r, err := runtimeOf(ctx, &runner, &u.Package.Source, lock)
	if err == nil {
		_, err = i.install(ctx, u.Requirement().Installation, &runner, r, lock, p)
	}
	return err
}

// finish records the result for an entry that claim has returned.
func (i *Installer) finish(e *entry, alias string, err error, p *progress) {
	defer wait.Wake(i.wake)
	i.mu.Lock()
	defer i.mu.Unlock()
	e.installing = false
	if i.installing--; err == nil {
		return
	}
	if problem := problemOf(err); problem != e.problem {
		i.log.Warn("cannot install a package", "upstream", alias, "error", err, "output", p.output())
		e.problem = problem
	}
	e.retryAt = time.Now().Add(min(reconcileInterval<<min(e.failures, 10), maxRetryDelay))
	e.failures++
}

// removeUnused removes the installations that nothing has needed for unusedTimeout.
func (i *Installer) removeUnused() {
	i.mu.Lock()
	defer i.mu.Unlock()
	for id, e := range i.entries {
		if time.Since(e.needed) < unusedTimeout || len(e.busy) > 0 {
			continue
		}
		e.busy <- struct{}{} // only a caller that has just marked e as needed could hold it
		e.installed, e.checked = nil, false
		i.mu.Unlock()
		_ = confine.RemoveAll(i.path(id))
		i.mu.Lock()
		if <-e.busy; time.Since(e.needed) >= unusedTimeout {
			delete(i.entries, id)
		}
	}
}
