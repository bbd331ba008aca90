package fsm

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on approvals. An approval is active while it is pending or approved.
const (
	MaxActiveApprovals     = 10_000
	MaxUserActiveApprovals = 32
	MaxApprovals           = 20_000 // including those that have ended
	MaxPurgeBatch          = 256    // approvals or tainted callers in one command
)

var (
	approvals = table[record.Approval]{
		key: func(scope record.Scope, a *record.Approval) []byte { return approvalKey(tableApproval, scope, a.ID) },
		indexes: func(scope record.Scope, a *record.Approval) [][]byte {
			return [][]byte{binary.BigEndian.AppendUint64(approvalStateKey(scope, a.State), uint64(a.ID))}
		},
		redact: func(a *record.Approval) string { return a.Resource().String() },
	}
	approvalArguments = table[record.ApprovalArguments]{
		key: func(scope record.Scope, a *record.ApprovalArguments) []byte {
			return approvalKey(tableApprovalArguments, scope, a.ID)
		},
	}
)

func approvalKey(of tableID, scope record.Scope, id record.ApprovalID) []byte {
	return binary.BigEndian.AppendUint64(of.key(scope), uint64(id))
}

func approvalStateKey(scope record.Scope, s record.ApprovalState) []byte {
	return append(tableApprovalByState.key(scope), byte(s))
}

// bindingKey returns the key of a counter that holds the ID of the latest approval with a binding.
func bindingKey(scope record.Scope, binding record.ID) []byte {
	return append(tableApprovalByBinding.key(scope), binding[:]...)
}

// The counters of approvals, other than those for each requester.
const (
	countIssued   = "issued"   // the latest ID
	countTimeline = "timeline" // the number of the timeline that issued it, minus 1
	countStored   = "stored"
	countActive   = "active"
)

func approvalCountKey(scope record.Scope, name string) []byte {
	return tableApprovalCount.textKey(scope, name)
}

// ApprovalKey returns the Change.Key of an approval.
func ApprovalKey(id record.ApprovalID) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(id)))
}

func (t *tx) approval(id record.ApprovalID) *record.Approval {
	return approvals.get(t, approvalKey(tableApproval, t.scope, id))
}

// saveApproval stores a, which replaces old, and maintains the counts of active approvals.
func (t *tx) saveApproval(old *record.Approval, a record.Approval) {
	if was := old != nil && old.State.Active(); was != a.State.Active() {
		delta := 1
		if was {
			delta = -1
		}
		t.addCount(approvalCountKey(t.scope, countActive), delta)
		t.addCount(approvalCountKey(t.scope, UserKey(a.Requester.Principal)), delta)
	}
	a.Updated = t.now
	approvals.put(t, old, &a)
}

// settleApproval stores the state of an approval that has expired or predates a restore.
func (t *tx) settleApproval(old *record.Approval) (changed bool) {
	a := *old
	if a.State = a.StateAt(t.meta.Timeline, t.now); a.State != old.State {
		t.saveApproval(old, a)
	}
	return a.State != old.State
}

// Approval returns the approval with the given ID. Use Approval.StateAt for its state.
func (v *View) Approval(scope record.Scope, id record.ApprovalID) (record.Approval, error) {
	return viewRecord[record.Approval](v, "approval "+id.String(), approvalKey(tableApproval, scope, id))
}

// ApprovalWith returns the latest approval with the given binding.
func (v *View) ApprovalWith(scope record.Scope, binding record.ID) (record.Approval, error) {
	id, err := v.count(bindingKey(scope, binding))
	if err != nil {
		return record.Approval{}, err
	}
	return v.Approval(scope, record.ApprovalID(id))
}

// Approvals lists the approvals whose IDs are greater than behind, oldest first.
func (v *View) Approvals(scope record.Scope, behind record.ApprovalID) iter.Seq2[record.Approval, error] {
	return viewRecords[record.Approval](v, after(approvalKey(tableApproval, scope, behind)), prefixEnd(tableApproval.key(scope)))
}

// ApprovalsIn is like Approvals, but lists only those that are stored with the given state.
func (v *View) ApprovalsIn(scope record.Scope, s record.ApprovalState, behind record.ApprovalID) iter.Seq2[record.Approval, error] {
	return func(yield func(record.Approval, error) bool) {
		prefix := approvalStateKey(scope, s)
		for entry, err := range v.scan(after(binary.BigEndian.AppendUint64(slices.Clip(prefix), uint64(behind))), prefixEnd(prefix)) {
			var a record.Approval
			if err == nil {
				a, err = v.Approval(scope, record.ApprovalID(binary.BigEndian.Uint64(entry.key[len(entry.key)-8:])))
			}
			if !yield(a, err) || err != nil {
				return
			}
		}
	}
}

// StoredApprovals returns the number of approvals, including those that have ended.
func (v *View) StoredApprovals(scope record.Scope) (uint64, error) {
	return v.count(approvalCountKey(scope, countStored))
}

// ApprovalArguments returns the sealed arguments of an approval.
func (v *View) ApprovalArguments(scope record.Scope, id record.ApprovalID) (record.ApprovalArguments, error) {
	return viewRecord[record.ApprovalArguments](v, "approval "+id.String(), approvalKey(tableApprovalArguments, scope, id))
}

// AllApprovalArguments lists the sealed arguments of all approvals.
func (v *View) AllApprovalArguments(scope record.Scope) iter.Seq2[record.ApprovalArguments, error] {
	lower, upper := page(tableApprovalArguments.key(scope), "")
	return viewRecords[record.ApprovalArguments](v, lower, upper)
}

// RequestApproval creates a pending approval. It changes nothing if an approval with the same
// binding is active or was denied recently. Use View.ApprovalWith to find the result.
type RequestApproval struct {
	Approval  record.Approval `cbor:"1,keyasint"`
	Arguments []byte          `cbor:"2,keyasint"` // sealed
}

func (*RequestApproval) kind() kind { return kindRequestApproval }

func (c *RequestApproval) validate() error {
	if err := (&record.ApprovalArguments{Sealed: c.Arguments}).Validate(); err != nil {
		return err
	}
	return c.Approval.Validate()
}

func (c *RequestApproval) apply(t *tx) Outcome {
	a := c.Approval
	earlier := t.approval(record.ApprovalID(t.count(bindingKey(t.scope, a.Binding))))
	if earlier != nil && earlier.Answers(t.meta.Timeline, t.now) {
		return acceptCounts(t, Counts{Skipped: 1})
	}
	if o, ok := approvalQuota(a.Requester.Principal, func(name string) uint64 { return t.count(approvalCountKey(t.scope, name)) }); !ok {
		return o
	}
	t.addCount(approvalCountKey(t.scope, countStored), 1)
	a.ID, a.Timeline, a.State = t.nextApprovalID(), t.meta.Timeline, record.ApprovalPending
	a.Decisions, a.Round, a.UsedBy, a.SentAt = nil, 0, record.ID{}, 0
	a.Created, a.Expires = t.now, t.now.Add(time.Duration(a.DecideWithin)*time.Millisecond)
	if earlier != nil {
		if a.SentAt = earlier.SentAt; earlier.State == record.ApprovalUsed {
			a.SentAt = earlier.Updated
		}
		t.settleApproval(earlier)
	}
	t.saveApproval(nil, a)
	t.setCount(bindingKey(t.scope, a.Binding), uint64(a.ID))
	approvalArguments.put(t, nil, &record.ApprovalArguments{ID: a.ID, Binding: a.Binding, Sealed: c.Arguments})
	return acceptCounts(t, Counts{Changed: 1})
}

// nextApprovalID issues an ID. After a recovery it skips ahead, because IDs that were issued after the
// backup may still be in notifications, and an approver must not allow a different call with one. The salt
// separates two recoveries from the same backup.
func (t *tx) nextApprovalID() record.ApprovalID {
	const block, blocks = 1_000_000, 100
	issued, timeline := approvalCountKey(t.scope, countIssued), approvalCountKey(t.scope, countTimeline)
	id := t.count(issued)
	if now := t.meta.Timeline; uint64(now.Number) > t.count(timeline)+1 {
		id = (id/block + 2 + uint64(now.Salt%blocks)) * block
		t.setCount(timeline, uint64(now.Number)-1)
	}
	t.setCount(issued, id+1)
	return record.ApprovalID(id + 1)
}

// approvalQuota checks that user can request another approval. count returns the named counter.
func approvalQuota(user record.Principal, count func(name string) uint64) (Outcome, bool) {
	switch {
	case count(UserKey(user)) >= MaxUserActiveApprovals:
		return reject(fault.Quota, "you have reached the limit of %d open approval requests", MaxUserActiveApprovals), false
	case count(countActive) >= MaxActiveApprovals, count(countStored) >= MaxApprovals:
		return reject(fault.Quota, "the gateway has too many open approval requests"), false
	}
	return Outcome{}, true
}

// CheckApprovalQuota returns the error with which a limit would reject a new approval for user.
func (v *View) CheckApprovalQuota(scope record.Scope, user record.Principal) (err error) {
	o, _ := approvalQuota(user, func(name string) uint64 {
		n, failed := v.count(approvalCountKey(scope, name))
		err = cmp.Or(err, failed)
		return n
	})
	return cmp.Or(err, o.Err())
}

func (*RequestApproval) rejections() []rejection {
	return []rejection{{fault.Quota, "the limit for the requester or the cluster is reached"}}
}

// DecideApproval adds a decision to a pending approval. One denial is final, and also withdraws an
// approval that has not been used.
type DecideApproval struct {
	ID       record.ApprovalID `cbor:"1,keyasint"`
	Binding  record.ID         `cbor:"2,keyasint"` // of the approval that the party saw
	Decision record.Decision   `cbor:"3,keyasint"`
}

func (*DecideApproval) kind() kind { return kindDecideApproval }

func (c *DecideApproval) validate() error { return c.Decision.Validate() }

func (c *DecideApproval) apply(t *tx) Outcome {
	old, d := t.approval(c.ID), c.Decision
	if old == nil {
		return reject(fault.NotFound, "approval %v does not exist", c.ID)
	}
	switch state := old.StateAt(t.meta.Timeline, t.now); {
	case old.Binding != c.Binding:
		return reject(fault.Precondition, "approval %v is for another call than the one that was shown", c.ID)
	case !state.Active(), d.Allow && state != record.ApprovalPending:
		return reject(fault.Precondition, "cannot decide approval %v: its state is %v", c.ID, state)
	}
	if o, ok := mayAllow(old, d.By); d.Allow && !ok {
		return o
	}
	a := *old
	d.At = t.now
	a.Decisions = append(slices.Clip(a.Decisions), d)
	if approvers, confirmation := a.Missing(); !d.Allow {
		a.State = record.ApprovalDenied
	} else if approvers == 0 && !confirmation {
		a.State, a.Expires = record.ApprovalApproved, t.now.Add(time.Duration(a.UseWithin)*time.Millisecond)
	}
	t.saveApproval(old, a)
	return accept()
}

// AwaitsConsent reports whether the pending approval a would accept the consent of a party.
func AwaitsConsent(a *record.Approval, by record.Party) bool {
	_, ok := mayAllow(a, by)
	return ok
}

// mayAllow checks that a is waiting for the consent of a party.
func mayAllow(a *record.Approval, by record.Party) (Outcome, bool) {
	approvers, confirmation := a.Missing()
	repeats := func(d record.Decision) bool {
		return d.By.Principal != a.Requester.Principal && !by.IndependentOf(d.By)
	}
	switch {
	case confirmation && by.Principal == a.Requester.Principal && !slices.ContainsFunc(by.Creators, func(p record.Principal) bool {
		return p != by.Principal && !slices.Contains(a.Requester.Creators, p) // a token that another party made in the requester's name
	}):
		return Outcome{}, true
	case approvers == 0:
		return reject(fault.Forbidden, "permission denied: only the requester can confirm approval %v", a.ID), false
	case !by.IndependentOf(a.Requester):
		return reject(fault.Forbidden, "permission denied: you cannot approve your own call, also not through an API token; ask another approver"), false
	case slices.ContainsFunc(a.Decisions, repeats):
		return reject(fault.Conflict, "you have already allowed approval %v; ask another approver", a.ID), false
	}
	return Outcome{}, true
}

func (*DecideApproval) rejections() []rejection {
	return []rejection{
		{fault.NotFound, "it does not exist"},
		{fault.Precondition, "it is not pending, or has another binding"},
		{fault.Forbidden, "the party made the call, or only the requester can confirm it"},
		{fault.Conflict, "the party has already allowed it"},
	}
}

// UseApproval claims the right to send one request of an approved call. Round is 0 for the call
// itself, and increases with each retry that carries input for the upstream.
type UseApproval struct {
	ID      record.ApprovalID `cbor:"1,keyasint"`
	Binding record.ID         `cbor:"2,keyasint"`
	Round   uint32            `cbor:"3,keyasint,omitempty"`
	Attempt record.ID         `cbor:"4,keyasint"` // random; needed for ReturnApproval
}

func (*UseApproval) kind() kind { return kindUseApproval }

func (c *UseApproval) validate() error { return validAttempt(c.Attempt) }

func validAttempt(attempt record.ID) error {
	if attempt.IsZero() {
		return fault.New(fault.Invalid, "invalid use of an approval: the attempt is missing")
	}
	return nil
}

func (c *UseApproval) apply(t *tx) Outcome {
	old, want := t.approval(c.ID), record.ApprovalApproved
	if c.Round > 0 {
		want = record.ApprovalUsed
	}
	if old == nil || old.Binding != c.Binding || old.Timeline != t.meta.Timeline || old.Round != c.Round || old.StateAt(t.meta.Timeline, t.now) != want {
		return reject(fault.Precondition, "approval %v is not approved, or has already been used", c.ID)
	}
	a := *old
	a.State, a.Round, a.UsedBy = record.ApprovalUsed, c.Round+1, c.Attempt
	t.saveApproval(old, a)
	return accept()
}

func (*UseApproval) rejections() []rejection {
	return []rejection{{fault.Precondition, "its state, round, binding or timeline differs"}}
}

// ReturnApproval undoes a UseApproval whose request was never sent.
type ReturnApproval struct {
	ID      record.ApprovalID `cbor:"1,keyasint"`
	Attempt record.ID         `cbor:"2,keyasint"`
}

func (*ReturnApproval) kind() kind { return kindReturnApproval }

func (c *ReturnApproval) validate() error { return validAttempt(c.Attempt) }

func (c *ReturnApproval) apply(t *tx) Outcome {
	old := t.approval(c.ID)
	if old == nil || old.UsedBy != c.Attempt || old.Round == 1 && t.count(bindingKey(t.scope, old.Binding)) != uint64(c.ID) {
		return reject(fault.Precondition, "approval %v was used by another attempt, or has been replaced", c.ID)
	}
	a := *old
	if a.Round, a.UsedBy = a.Round-1, (record.ID{}); a.Round == 0 {
		a.State = record.ApprovalApproved
	}
	t.saveApproval(old, a)
	return accept()
}

func (*ReturnApproval) rejections() []rejection {
	return []rejection{{fault.Precondition, "another attempt used it, or an identical call has a newer approval"}}
}

// PurgeApprovals does the leader's housekeeping. It skips approvals to which a step does not apply.
// Its Counts hold the approvals that expired.
type PurgeApprovals struct {
	Announced []record.ApprovalID `cbor:"1,keyasint,omitempty"` // their notifications were delivered
	Expire    []record.ApprovalID `cbor:"2,keyasint,omitempty"` // ended if they have expired or predate a restore
	Remove    []record.ApprovalID `cbor:"3,keyasint,omitempty"` // deleted if they have ended
	Cancel    []record.ApprovalID `cbor:"4,keyasint,omitempty"` // ended, because no call can match them anymore
}

func (*PurgeApprovals) kind() kind { return kindPurgeApprovals }

func (c *PurgeApprovals) validate() error {
	if max(len(c.Announced), len(c.Expire), len(c.Remove), len(c.Cancel)) > MaxPurgeBatch {
		return fault.New(fault.Invalid, "invalid batch of approvals: each list must have at most %d", MaxPurgeBatch)
	}
	return nil
}

func (c *PurgeApprovals) apply(t *tx) Outcome {
	for _, id := range c.Announced {
		if a := t.approval(id); a != nil && a.Announce {
			a.Announce = false
			approvals.put(t, a, a)
		}
	}
	var n Counts
	for _, id := range c.Expire {
		if a := t.approval(id); a != nil && t.settleApproval(a) {
			n.Changed++
		}
	}
	for _, id := range c.Cancel {
		if a := t.approval(id); a != nil && a.State.Active() {
			canceled := *a
			canceled.State = record.ApprovalCanceled
			t.saveApproval(a, canceled)
		}
	}
	for _, id := range c.Remove {
		a := t.approval(id)
		if a == nil || a.State.Active() {
			continue
		}
		approvals.remove(t, a)
		approvalArguments.drop(t, approvalKey(tableApprovalArguments, t.scope, id))
		t.addCount(approvalCountKey(t.scope, countStored), -1)
		if t.count(bindingKey(t.scope, a.Binding)) == uint64(id) {
			t.setCount(bindingKey(t.scope, a.Binding), 0)
		}
	}
	return acceptCounts(t, n)
}

func (*PurgeApprovals) rejections() []rejection { return nil }
