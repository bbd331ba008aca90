package keyring

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	rotationPollInterval = time.Hour        // maximum interval between checks
	rootsPollInterval    = 2 * time.Second  // interval until the ring is sealed for this node's root keys
	trialPollInterval    = 10 * time.Second // interval after a failed trial, which sends requests to every member's KMS
	proposalTimeout      = 10 * time.Second
)

// RotationConfig holds the options of a Rotation.
type RotationConfig struct {
	Actor  record.Principal // this node
	Period time.Duration    // how long a key is used; 0 means DefaultRotation
	Logger *slog.Logger     // nil discards logs
}

// A Rotation creates the cluster's keys and rotates them on schedule.
type Rotation struct {
	replica raftnode.Replica
	keys    *KeyRing
	members Members
	trial   Trial

	c      RotationConfig
	policy policy
	wake   chan struct{}

	waiting atomic.Pointer[error]
	woken   atomic.Bool // Wake or refreshRoots was called after the last check for an outdated ring
}

// NewRotation returns a Rotation that seals the ring for the root keys of keys. It calls members before a
// revocation, and before a root key loses access to the ring. It calls trial before it changes a ring that is
// sealed for a hardware token or a KMS.
func NewRotation(replica raftnode.Replica, keys *KeyRing, members Members, trial Trial, c RotationConfig) *Rotation {
	if c.Period == 0 {
		c.Period = DefaultRotation
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Rotation{replica: replica, keys: keys, members: members, trial: trial, c: c, policy: policy{c.Period, Grace, Settle}, wake: make(chan struct{}, 1)}
}

// Wake makes Run check the key ring again. It does not block.
func (r *Rotation) Wake() {
	r.woken.Store(true)
	wait.Wake(r.wake)
}

// Run is the leader task for term (see raftnode.Node.LeaderTask). It creates the first key ring and
// applies scheduled changes until ctx is done. Its proposals take effect only in that term.
func (r *Rotation) Run(ctx context.Context, term raftnode.Term) error {
	defer r.waiting.Store(nil)
	clock, err := r.startClock(ctx)
	if err != nil {
		return err
	}
	for {
		delay, err := r.reconcile(ctx, term, clock)
		if err != nil {
			return err
		}
		if wait.SleepOr(ctx, min(max(delay, time.Millisecond), rotationPollInterval), r.wake) != nil {
			return nil
		}
	}
}

// A clock extrapolates log time from the last entry.
type clock struct {
	logTime record.LogTime
	at      time.Time
}

func (c clock) now() record.LogTime { return c.logTime.Add(time.Since(c.at)) }

// startClock returns a clock that starts at the log time of the last applied entry, which is no
// older than the entry that began the leader's epoch.
func (r *Rotation) startClock(ctx context.Context) (clock, error) {
	view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return clock{}, err
	}
	defer view.Close()
	return clock{logTime: view.Meta().LogTime, at: time.Now()}, nil
}

// reconcile applies any change that is due and returns the time until the next check.
func (r *Rotation) reconcile(ctx context.Context, term raftnode.Term, c clock) (wait time.Duration, err error) {
	view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return 0, err
	}
	defer view.Close()
	stored, err := view.KeyRing()
	if err != nil && fault.Of(err) != fault.NotFound {
		return 0, err
	}
	if changed, err := r.repair(ctx, term, stored); changed || err != nil {
		return 0, err
	}
	content, what, wait, err := r.due(view, stored, c.now())
	if err != nil {
		return 0, err
	}
	loaded := r.keys.root.Load()
	wanted := loaded.Wanted()
	if what == "" && loaded.Recreated(seal.ValueHead(stored.Sealed)) != nil {
		what = "sealed anew"
	}
	if what == "" && sealedAsWanted(stored, wanted) {
		r.waiting.Store(nil)
		return wait, nil
	}
	roots := r.rootsForUpdate
	if what == "" {
		roots = r.rootsFor
	}
	root, err := roots(ctx, stored.Sealed)
	if err == nil && what == "" && sealedAsWanted(stored, root.Answering()) { // resealing would change nothing
		err = fault.New(fault.Unavailable, "some of the leader's root keys %v are not responding", wanted).WithHint("to see the cause, run: mcpraft keys test")
	}
	if err != nil {
		r.postpone(err)
		return rootsPollInterval, nil
	}
	var failed []seal.KeyID
	if stored.Sealed != nil {
		failed = r.refreshRoots(ctx)
	}
	sealed, err := sealRing(root, content)
	if err != nil {
		return 0, err
	}
	if stored.Sealed != nil {
		if err := r.try(ctx, proposal{root, stored.Sealed, sealed, failed, false}); err != nil {
			r.postpone(err)
			return trialPollInterval, nil
		}
	}
	_, err = r.put(ctx, uint64(term), r.c.Actor, sealed, content, stored.Revision, cmp.Or(what, "sealed anew"))
	if !seal.SameKeys(root.Answering(), wanted) {
		wait = min(wait, rootsPollInterval)
	}
	r.waiting.Store(nil)
	return wait, err
}

// postpone records why the ring cannot change.
func (r *Rotation) postpone(reason error) {
	if r.waiting.Swap(&reason) == nil {
		r.c.Logger.Warn("key ring update postponed", "reason", reason)
	}
}

// due returns the content that the ring should have at now, a description of the change ("" if
// none), and the time until the next change.
func (r *Rotation) due(view *fsm.View, stored record.KeyRing, now record.LogTime) (content ring, what string, wait time.Duration, err error) {
	if stored.Sealed == nil {
		content, err = firstRing(now)
		return content, "made", r.policy.rotation, err
	}
	if content, err = r.keys.open(stored); err != nil {
		return content, "", 0, err
	}
	hashed, err := hashKeys(view)
	if err != nil {
		return content, "", 0, err
	}
	sealed := sync.OnceValues(func() (map[seal.KeyID]bool, error) { return sealingKeys(view) }) // reads every session
	changed, wait, err := r.policy.step(&content, now, func(id uint32) bool { return hashed[id] }, sealed)
	if changed {
		what = "rotated"
	}
	return content, what, wait, err
}

// Waiting returns the error that prevents this node, as leader, from making a pending change to the
// key ring, or nil.
func (r *Rotation) Waiting() error {
	if err := r.waiting.Load(); err != nil {
		return *err
	}
	return nil
}

// hashKeys returns the IDs of the keys that API tokens were hashed with. It scans at most
// fsm.MaxTokens tokens.
func hashKeys(view *fsm.View) (map[uint32]bool, error) {
	used := make(map[uint32]bool)
	for t, err := range view.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		used[t.KeyID] = true
	}
	return used, nil
}

func (r *Rotation) put(ctx context.Context, term uint64, actor record.Principal, sealed []byte, content ring, revision uint64, what string) (raftnode.Receipt, error) {
	limited, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	receipt, err := r.replica.Propose(limited, raftnode.Request{
		Actor: actor, Term: term,
		Command: &fsm.PutKeyRing{Ring: record.KeyRing{Sealed: sealed}, IfRevision: revision},
	})
	if err == nil {
		r.c.Logger.Info("key ring", "change", what, "revision", receipt.Outcome.Revision, "keys", len(content.Keys))
	}
	return receipt, err
}

// Now starts a rotation on behalf of actor without waiting for the current key's period to end. The
// new key becomes current after Settle. Now can be called on any node. It returns fault.Conflict if
// a rotation is in progress.
func (r *Rotation) Now(ctx context.Context, actor record.Principal) (raftnode.Receipt, error) {
	return r.change(ctx, actor, "rotated", func(opened *ring, _ record.KeyRing, now record.LogTime) error {
		if next := opened.upcoming(); next != nil {
			return fault.New(fault.Conflict, "a rotation to key %d is in progress", next.ID).WithHint("a rotation finishes within %v of its start", Settle)
		}
		return opened.add(now)
	})
}

// Revoke replaces the current key on behalf of actor, and expires all earlier keys, including an
// upcoming key. Both happen in one log entry, so an interruption cannot leave an earlier key valid.
// Revoke can be called on any node. It returns fault.Precondition if the new keys could be sealed for
// a replaced root key, or if a member could not open them.
func (r *Rotation) Revoke(ctx context.Context, actor record.Principal) (raftnode.Receipt, error) {
	return r.change(ctx, actor, changeRevoked, func(opened *ring, _ record.KeyRing, now record.LogTime) error {
		return opened.revoke(now)
	})
}

const changeRevoked = "revoked"

// change reads the latest key ring, applies edit, and proposes the result. what describes the change.
func (r *Rotation) change(ctx context.Context, actor record.Principal, what string, edit func(*ring, record.KeyRing, record.LogTime) error) (raftnode.Receipt, error) {
	none := raftnode.Receipt{}
	view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return none, err
	}
	defer view.Close()
	stored, err := view.KeyRing()
	if err != nil {
		return none, err
	}
	opened, err := r.keys.open(stored)
	if err != nil {
		return none, err
	}
	if err := edit(&opened, stored, view.Meta().LogTime); err != nil {
		return none, err
	}
	roots := r.rootsForUpdate
	if what == changeRevoked {
		roots = r.rootsForRevocation
	}
	var failed []seal.KeyID
	var crew supervise.Crew // so that the waits for a hung KMS and a hung member overlap
	crew.Go(func() {
		limited, cancel := context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
		failed = r.refreshRoots(limited)
	})
	root, err := roots(ctx, stored.Sealed)
	if crew.Wait(); err != nil {
		return none, errNotNow(err)
	}
	sealed, err := sealRing(root, opened)
	if err != nil {
		return none, err
	}
	if err := r.try(ctx, proposal{root, stored.Sealed, sealed, failed, what == changeRevoked}); err != nil {
		r.Wake() // the stored ring could need a repair
		return none, errNotNow(err)
	}
	return r.put(ctx, 0, actor, sealed, opened, stored.Revision, what)
}

func errNotNow(reason error) error {
	return fault.New(fault.Precondition, "cannot change the key ring now: %v", reason).WithHint("%s", fault.As(reason).Hint)
}
