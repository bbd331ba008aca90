package statedir

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	pollInterval    = 2 * time.Second
	startupInterval = 100 * time.Millisecond // until the cluster has its initial settings
	retryInterval   = 30 * time.Second       // after the cluster has rejected the same content
	applyTimeout    = time.Minute
	mismatchAfter   = 5 * time.Minute // of disagreement, before the alarm
)

// A leader holds the state of one term.
type leader struct {
	*Directory
	term       uint64
	agreedAt   time.Time // when all voters last had the same content, or the start of the term
	rejected   []byte    // digest of the content that the cluster last rejected
	rejectedAt time.Time
	waitsFor   []byte // digest of the content that a majority did not have at the last poll
	problem    string // the message of the alarm, if it is raised
}

// Lead applies the directory whenever it changes, and maintains its alarms, until ctx is done.
func (d *Directory) Lead(ctx context.Context, term raftnode.Term) error {
	l := &leader{Directory: d, term: uint64(term), agreedAt: time.Now()}
	d.ownersChanged.Store(true)
	for _, alarm := range []string{raftnode.AlarmState, raftnode.AlarmStateMismatch, raftnode.AlarmStateDrift} {
		defer d.node.Clear(alarm)
	}
	for {
		pause := startupInterval
		if d.ready() {
			pause = pollInterval
			if err := l.poll(ctx); err != nil && ctx.Err() == nil {
				l.report(fault.As(err))
			}
		}
		if wait.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

// report raises the alarm for e. A different problem is a new alarm, so that it is logged.
func (l *leader) report(e *fault.Error) {
	hint := strings.ReplaceAll(e.Hint, "add --", "run mcpraft apply --resume --") // the operator ran no command
	message := strings.TrimSuffix("the state directory is not applied: "+e.Message+"; "+hint, "; ")
	if message != l.problem {
		l.clear()
	}
	l.problem = message
	l.node.Raise(raftnode.AlarmState, message)
}

func (l *leader) clear() {
	l.problem = ""
	l.node.Clear(raftnode.AlarmState)
}

// poll returns an error if the directory needs an operator's attention.
func (l *leader) poll(ctx context.Context) error {
	applied, timeline, err := l.readState(ctx)
	if err != nil {
		return nil //nolint:nilerr // the node reports why it cannot read
	}
	own, err := l.read()
	if err != nil {
		l.rejected = nil
		return err
	}
	last := applied.Directory
	majority := l.checkVoters(ctx, own)
	// The hash is not a credential, so it counts under a revoked key too. Applying unchanged files would
	// revert the changes that an administrator has made during an incident.
	current := slices.ContainsFunc(l.keys.MACs(hashPurpose, own.digest), func(mac []byte) bool { return bytes.Equal(mac, last.Hash) })
	switch {
	case last.Hash == nil && len(own.documents) == 0:
	case last.Timeline != timeline && (last.Hash != nil || timeline.Number > 1):
		return fault.New(fault.Conflict, "the cluster was restored, and the files could undo the restore").
			WithHint("check the files with mcpraft diff --resume, then run: mcpraft apply --resume")
	case current:
		if l.renewHash(ctx, &applied, own); l.problem != "" {
			l.c.Logger.Info("the state directory is up to date")
		}
	case bytes.Equal(l.rejected, own.digest) && l.problem != "" && (!majority || time.Since(l.rejectedAt) < retryInterval):
		return nil
	case majority:
		return l.apply(ctx, own)
	case !bytes.Equal(l.waitsFor, own.digest):
		l.waitsFor = own.digest
		l.c.Logger.Info("waiting for a majority of voters to have the same state directory")
	}
	l.clear()
	return nil
}

func (l *leader) apply(ctx context.Context, own content) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	plan, err := l.applyFiles(ctx, l.term)
	if err != nil {
		if details := fault.As(err).Details; details[adminapi.DetailConcurrent]+details[adminapi.DetailTrial] != "" {
			return nil // the next poll shows whether there is still something to apply
		}
		if !fault.Of(err).Retryable() {
			l.rejected, l.rejectedAt = own.digest, time.Now()
		}
		return err
	}
	l.rejected = nil
	l.clear()
	l.c.Logger.Info("applied the state directory", "plan", plan.Digest, "changes", len(plan.Changes))
	for _, warning := range plan.Warnings {
		l.c.Logger.Warn("the state directory has a warning", "warning", warning)
	}
	return nil
}

// checkVoters reports whether a majority has own, and maintains the alarm for a lasting disagreement.
func (l *leader) checkVoters(ctx context.Context, own content) bool {
	differing, majority := l.compare(ctx, own)
	if len(differing) == 0 {
		l.agreedAt = time.Now()
		l.node.Clear(raftnode.AlarmStateMismatch)
	} else if time.Since(l.agreedAt) > mismatchAfter {
		l.node.Raise(raftnode.AlarmStateMismatch, fmt.Sprintf("%s did not report the same state directory as the leader %s for %v; compare the files and secrets on the nodes",
			strings.Join(differing, " and "), l.c.Self, mismatchAfter))
	}
	return majority
}

// renewHash stores the hash under the current key after a rotation. Otherwise the old key would
// expire, and unchanged files would be applied again and revert drift.
func (l *leader) renewHash(ctx context.Context, applied *record.Applied, own content) {
	hash := l.keys.MAC(hashPurpose, own.digest)
	if bytes.Equal(hash, applied.Directory.Hash) {
		return
	}
	empty, _ := record.Encode(new(fsm.Plan)) // always encodes
	command := &fsm.ApplyChanges{Owner: record.DirectoryOwner, IfRevision: applied.Revision, Tail: empty, Directory: hash}
	_, _ = l.node.Propose(ctx, raftnode.Request{Actor: record.DirectoryActor, Term: l.term, Command: command}) // the next poll tries again
}

// readState returns the latest apply and the cluster's timeline, and maintains the alarm for drift.
func (l *leader) readState(ctx context.Context) (applied record.Applied, timeline record.Timeline, err error) {
	changed := l.ownersChanged.Swap(false)
	view, _, err := l.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		l.ownersChanged.Store(true)
		return applied, timeline, err
	}
	defer view.Close()
	if changed {
		l.checkDrift(view)
	}
	applied, err = view.Applied(0)
	return applied, view.Meta().Timeline, err
}

func (l *leader) checkDrift(view *fsm.View) {
	for o, err := range view.Ownerships(0) {
		if err == nil && o.Owner == record.DirectoryOwner && o.DriftAt != 0 {
			l.node.Raise(raftnode.AlarmStateDrift, "a forced change overrides the state directory; to see it, run: mcpraft diff --resume; to revert it, run: mcpraft apply --resume")
			return
		}
	}
	l.node.Clear(raftnode.AlarmStateDrift)
}
