// Package users maintains the records of users, and formats their names. Call New, pass it what
// authentication observes, and call Run. Run Purge on the leader.
package users

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	maxQueue       = 10_000 // observations; a later request repeats a dropped observation
	maxBatchBytes  = 256 << 10
	commitInterval = 5 * time.Second
	commitTimeout  = 5 * time.Second
	stopTimeout    = time.Second // for the last commit
	checkInterval  = time.Minute // between checks of the alarms
)

// AlarmFull is raised while new users are not recorded.
const AlarmFull = "users_full"

// Alarms raises and clears the alarms of a node.
type Alarms interface {
	Raise(name, message string)
	Clear(name string)
}

// Config holds the options of a Directory.
type Config struct {
	Actor   record.Principal  // this node
	Issuers map[string]string // the IDs of the configured issuers, by name
	Claims  map[string]string // their subject claims, by name
	Logger  *slog.Logger      // nil discards logs
}

// A Directory records the users that a node sees. It is safe for concurrent use.
type Directory struct {
	replica    Replica
	alarms     Alarms
	tokenWorks func(*fsm.View, *record.Token) (bool, error)

	c          Config
	observed   chan struct{} // capacity 1
	changed    chan struct{} // capacity 1; the rules or the issuers' IDs have changed
	stale      chan struct{} // capacity 1; a fact behind the alarms of checkIdentities has changed
	committing chan struct{} // semaphore for Flush

	mu    sync.Mutex
	queue []fsm.Observation // in the order of arrival, which decides who owns an address
	index map[queueKey]int  // into queue

	doubts map[record.Principal]doubt

	named struct { // the cache of NamesAddress
		sync.Mutex
		current atomic.Bool
		issuers map[string]bool
	}
}

// A queueKey includes the address, so that a rename does not hide the previous address from its rules.
type queueKey struct {
	user  record.Principal
	email string
}

// A Replica is the state of a node, with the time by which its records expire.
type Replica interface {
	raftnode.Replica
	Now() time.Time
}

// New returns a Directory. It starts no goroutines.
//
// tokenWorks reports whether authentication would accept an unexpired API token.
func New(replica Replica, alarms Alarms, tokenWorks func(*fsm.View, *record.Token) (bool, error), c Config) *Directory {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return &Directory{
		replica: replica, alarms: alarms, tokenWorks: tokenWorks,
		c: c, index: make(map[queueKey]int), doubts: make(map[record.Principal]doubt), stale: make(chan struct{}, 1),
		observed: make(chan struct{}, 1), changed: make(chan struct{}, 1), committing: make(chan struct{}, 1),
	}
}

// Observe queues an observation. It does not block.
func (d *Directory) Observe(o fsm.Observation) {
	if o.Validate() != nil { // too many groups must not hide the user, or fail a batch
		if o.Groups = []string{record.UnknownGroups}; o.Validate() != nil {
			return
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	key := queueKey{o.User, o.Identity.Email}
	at, queued := d.index[key]
	if queued {
		old := &d.queue[at]
		issued := max(old.Identity.Issued, o.Identity.Issued)
		if o.Identity.Issued == issued {
			old.Groups = o.Groups
		}
		if len(o.FormerIDs) > 0 {
			old.FormerIDs = o.FormerIDs
		}
		old.Identity = (&record.User{Identity: old.Identity}).IdentityWith(o.Identity)
		old.Identity.Issued, old.Identity.Account = issued, cmp.Or(old.Identity.Account, o.Identity.Account)
	} else if len(d.queue) < maxQueue {
		d.index[key], d.queue = len(d.queue), append(d.queue, o)
		wait.Wake(d.observed)
	}
}

// Changed processes state changes from this replica (see raftnode.Node.Watch). It does not block.
func (d *Directory) Changed(changes []fsm.Change) {
	if slices.ContainsFunc(changes, func(c fsm.Change) bool {
		return slices.Contains([]fsm.ChangeKind{fsm.ChangedAccess, fsm.ChangedObject, fsm.ChangedLimit, fsm.ChangedAudit, fsm.ChangedAll}, c.Kind)
	}) {
		d.named.current.Store(false)
	}
	if slices.ContainsFunc(changes, func(c fsm.Change) bool {
		return c.Kind == fsm.ChangedAccess || c.Kind == fsm.ChangedIssuer || c.Kind == fsm.ChangedAll
	}) {
		wait.Wake(d.changed)
	}
	if slices.ContainsFunc(changes, func(c fsm.Change) bool {
		return slices.Contains([]fsm.ChangeKind{fsm.ChangedUser, fsm.ChangedToken, fsm.ChangedObject, fsm.ChangedLimit}, c.Kind)
	}) {
		wait.Wake(d.stale)
	}
}

// Run commits observations and maintains the alarms, until ctx is done.
func (d *Directory) Run(ctx context.Context) error {
	check := time.NewTimer(0)
	defer check.Stop()
	var commit, review <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
			defer cancel()
			_ = d.Flush(last) // without a leader, the user's next request records the user
			return nil
		case <-d.observed:
			if commit == nil {
				commit = time.After(commitInterval)
			}
		case <-commit:
			commit = nil
			if err := d.Flush(ctx); err != nil {
				d.c.Logger.Debug("cannot record users; retrying", "err", err)
			}
		case <-d.stale:
			if review == nil {
				review = time.After(reviewDelay)
			}
		case <-review:
			review = nil
			_ = d.read(ctx, d.checkIdentities) // the next check tries again
		case <-d.changed:
			if commit != nil { // a new block of an address must find the users who presented it here
				commit = time.After(0)
			}
			check.Reset(0)
		case <-check.C:
			check.Reset(checkInterval)
			wait.Wake(d.stale)
			if !d.checkIssuers(ctx) {
				check.Reset(commitInterval)
			}
			_ = d.read(ctx, func(view *fsm.View) error { _, err := d.isFull(view); return err }) // the next check tries again
		}
	}
}

func (d *Directory) read(ctx context.Context, use func(*fsm.View) error) error {
	view, _, err := d.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	return use(view)
}

func (d *Directory) propose(ctx context.Context, c fsm.Command) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	_, err := d.replica.Propose(ctx, raftnode.Request{Actor: d.c.Actor, Command: c})
	return err
}

// Flush commits the queued observations now.
func (d *Directory) Flush(ctx context.Context) error {
	select {
	case d.committing <- struct{}{}:
		defer func() { <-d.committing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	d.mu.Lock()
	queue := d.queue
	d.queue = nil
	clear(d.index)
	d.mu.Unlock()
	if len(queue) == 0 {
		return nil
	}
	err := d.read(ctx, func(view *fsm.View) (err error) {
		queue, err = d.withinLimit(view, queue)
		return err
	})
	for err == nil && len(queue) > 0 {
		n := batchLength(queue)
		if err = d.propose(ctx, &fsm.ObserveUsers{Observations: queue[:n]}); err == nil {
			queue = queue[n:]
		}
	}
	for _, o := range queue {
		d.Observe(o)
	}
	return err
}

// batchLength returns how many of the first observations fit in one command.
func batchLength(queue []fsm.Observation) (n int) {
	for size := 0; n < min(len(queue), fsm.MaxUserBatch) && size < maxBatchBytes; n++ {
		size += (2+len(queue[n].FormerIDs))*record.MaxPrincipal + len(strings.Join(queue[n].Groups, "..."))
	}
	return n
}

// isFull reports whether the limit of users is reached, and updates the alarm.
func (d *Directory) isFull(view *fsm.View) (bool, error) {
	n, err := view.UserCount(0)
	if err != nil || n < fsm.MaxUsers {
		d.alarms.Clear(AlarmFull)
		return false, err
	}
	d.alarms.Raise(AlarmFull, fmt.Sprintf("the limit of %d users is reached: new users can call tools, but have no names; check that claims.subject does not change with each token", fsm.MaxUsers))
	return true, nil
}

// withinLimit removes the observations that ObserveUsers would skip, and exempts the addresses in rules.
func (d *Directory) withinLimit(view *fsm.View, queue []fsm.Observation) ([]fsm.Observation, error) {
	if full, err := d.isFull(view); !full {
		return queue, err
	}
	named, err := namedInRules(view)
	if err != nil {
		return queue, err
	}
	for i := range queue {
		o := &queue[i]
		_, unknown := view.User(0, o.User)
		o.Exempt = unknown == nil || named.addresses[record.AddressOf(o.User.Issuer, o.Identity.VerifiedEmail())]
	}
	return slices.DeleteFunc(queue, func(o fsm.Observation) bool { return !o.Exempt }), nil
}
