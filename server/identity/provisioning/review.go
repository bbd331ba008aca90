// Package provisioning reports how well the SCIM directories match the users, rules and credentials of a
// cluster. Call New, pass it the changes of the replica, and call Run. Status returns the latest results.
package provisioning

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

const (
	minPause       = time.Second // between two reviews
	reviewShare    = 100         // the pause is at least this many times as long as the review
	reviewInterval = 10 * time.Minute
)

// Alarms raises and clears the alarms of a node.
type Alarms interface {
	Raise(name, message string)
	Clear(name string)
}

// A Reviewer maintains the alarms about directories. It is safe for concurrent use.
type Reviewer struct {
	replica Replica
	alarms  Alarms
	binder  auth.Binder
	access  *access.Access

	changed chan struct{} // capacity 1
	latest  atomic.Pointer[findings]
}

// A Replica is the state of a node, with the time by which its records expire.
type Replica interface {
	raftnode.Replica
	Now() time.Time
}

// New returns a Reviewer. It starts no goroutines.
func New(replica Replica, alarms Alarms, binder auth.Binder, rules *access.Access) *Reviewer {
	r := &Reviewer{replica: replica, alarms: alarms, binder: binder, access: rules, changed: make(chan struct{}, 1)}
	r.latest.Store(new(findings))
	return r
}

var watched = []fsm.ChangeKind{
	fsm.ChangedAll, fsm.ChangedDirectoryUser, fsm.ChangedDirectoryGroup, fsm.ChangedUser, fsm.ChangedToken, fsm.ChangedAccess,
	fsm.ChangedObject, fsm.ChangedLimit, fsm.ChangedAudit, fsm.ChangedUpstream, fsm.ChangedCredential, fsm.ChangedConnection,
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (r *Reviewer) Changed(changes []fsm.Change) {
	if slices.ContainsFunc(changes, func(c fsm.Change) bool { return slices.Contains(watched, c.Kind) }) {
		wait.Wake(r.changed)
	}
}

// Run reviews the directories after each change, until ctx is done. It uses at most 1% of a processor.
func (r *Reviewer) Run(ctx context.Context) error {
	if !slices.ContainsFunc(r.binder, func(i auth.Issuer) bool { return i.SCIM != nil }) {
		<-ctx.Done()
		return nil
	}
	for {
		began, again := time.Now(), reviewInterval
		if r.review(ctx) != nil {
			again = 0
		}
		if wait.Sleep(ctx, max(minPause, reviewShare*time.Since(began))) != nil {
			return nil
		}
		if wait.SleepOr(ctx, again, r.changed) != nil {
			return nil
		}
	}
}

func (r *Reviewer) review(ctx context.Context) error {
	view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	policy, err := r.access.Current(ctx)
	if err != nil {
		return err
	}
	found, err := find(ctx, view, r.replica.Now(), r.binder, policy)
	if err != nil {
		return err
	}
	r.latest.Store(found)
	for _, name := range []string{alarmUnmatched, alarmGroups, alarmStopped} {
		if text := found.alarm(name); text == "" {
			r.alarms.Clear(name)
		} else {
			r.alarms.Raise(name, text)
		}
	}
	return nil
}

// Status describes each configured directory. It reads one record for each.
func (r *Reviewer) Status(view *fsm.View, withUsers bool) (list []adminapi.DirectoryStatus, err error) {
	found := r.latest.Load()
	for _, i := range r.binder {
		if i.SCIM == nil {
			continue
		}
		d, err := view.Directory(0, i.PrincipalIssuer())
		if err != nil {
			return nil, err
		}
		unmatched := found.unmatched[d.Issuer]
		s := adminapi.DirectoryStatus{
			Issuer: i.Name, LastSync: adminapi.TimeAt(d.LastRequest), Active: uint64(d.Users - d.Inactive), Deactivated: uint64(d.Inactive + d.Deleted),
			Groups: uint64(d.Groups), GroupsBy: i.SCIM.Groups, Required: i.SCIM.Required, Reviewed: found.at, Unprovisioned: unmatched.count,
		}
		if withUsers {
			s.UnprovisionedUsers = unmatched.first
		}
		list = append(list, s)
	}
	return list, nil
}
