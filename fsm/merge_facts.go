package fsm

import (
	"cmp"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// mergeConnection carries the latest tokens forward, because a provider revokes the whole login if
// it receives a refresh token twice.
func mergeConnection(m *merging, own, later *record.Connection) {
	switch {
	case own == nil:
		m.list(Undone, "was added")
	case later == nil,
		later.Generation != own.Generation, // tokens of another generation go to other origins
		later.Login != own.Login && m.mayHavePassedOn(own.Key.User, own.Created):
		m.restrict("was removed", &RemoveConnections{Connections: []ConnectionAt{{own.Key, own.Login}}}, loginArguments(own)...)
	case later.By != own.By && later.Login > own.Login: // all users would act as an account that an intruder may have connected
		m.restrict("has a newer login by "+later.By.String()+m.by("removing the restored login"),
			&RemoveConnections{Connections: []ConnectionAt{{own.Key, own.Login}}}, loginArguments(own)...)
	default:
		order := cmp.Or(cmp.Compare(later.Created, own.Created), cmp.Compare(later.Tokens.Issued, own.Tokens.Issued), cmp.Compare(later.Version, own.Version))
		change := "has newer tokens"
		switch {
		case order < 0, order == 0 && (own.NeedsLogin || !later.NeedsLogin):
			return
		case later.NeedsLogin:
			change = "needs a login"
		case later.Login != own.Login:
			change = "has a newer login"
		}
		later.Checked = own.Checked // the groups of the user's sign-ins were rewound
		m.preserve(Carried, change, func() error {
			err := m.reseal(record.PurposeConnection, later.Key.Encode(), &later.Tokens.Sealed)
			if err == nil {
				connections.put(m.t, own, later)
			}
			return err
		})
	}
}

// loginArguments returns the command that replaces a removed connection, or nil if only its user can.
func loginArguments(c *record.Connection) []string {
	if c.Key.User != (record.Principal{}) {
		return nil
	}
	return []string{"upstreams", "login", c.Upstream}
}

// mergeApproval carries used and denied approvals forward, so that approvers see that a call ran.
// They retain their timeline, so no call can use them.
func mergeApproval(m *merging, own, later *record.Approval) {
	if later == nil || later.State != record.ApprovalUsed && later.State != record.ApprovalDenied {
		return
	}
	if own != nil && own.Binding == later.Binding && (own.State == later.State || own.State == record.ApprovalUsed) {
		return
	}
	m.preserve(Carried, "was "+later.State.String()+" at "+later.Updated.Time().Format(time.RFC3339), func() error {
		if own == nil {
			if err := m.addApproval(later); err != nil {
				return err
			}
		} else if own.Binding != later.Binding {
			return fault.New(fault.Conflict, "another approval has its ID")
		}
		later.Announce = false
		m.t.saveApproval(own, *later)
		approvals.put(m.t, later, later) // with the original Updated, which is when the call was sent
		return nil
	})
}

// addApproval stores the arguments and counters of an approval that was requested after the point.
func (m *merging) addApproval(a *record.Approval) error {
	t, stored, issued := m.t, approvalCountKey(0, countStored), approvalCountKey(0, countIssued)
	if t.count(stored) >= MaxApprovals {
		return fault.New(fault.Quota, "the limit of %d approvals is reached", MaxApprovals)
	}
	if arguments := laterRecord[record.ApprovalArguments](m, approvalKey(tableApprovalArguments, 0, a.ID)); arguments != nil {
		if err := m.reseal(record.PurposeApproval, arguments.Binding.String(), &arguments.Sealed); err != nil {
			return err
		}
		approvalArguments.put(t, nil, arguments)
	}
	t.addCount(stored, 1)
	t.setCount(issued, max(t.count(issued), uint64(a.ID)))
	if latest := t.approval(record.ApprovalID(t.count(bindingKey(0, a.Binding)))); latest == nil || latest.Created <= a.Created {
		t.setCount(bindingKey(0, a.Binding), uint64(a.ID))
	}
	return nil
}

// listOpenApprovals names the approvals whose outcome no later state has. An archive can lack the
// last changes, or be missing entirely.
func (m *merging) listOpenApprovals(restored *View) {
	for a, err := range restored.Approvals(0, 0) {
		if err != nil {
			m.t.fail(err)
			return
		}
		if a.State.Active() && !slices.ContainsFunc(m.Later, func(s *LaterState) bool {
			key := approvalKey(tableApproval, 0, a.ID)
			later := decodeRecord[record.Approval](m.t, key, s.get(key))
			return later != nil && !later.State.Active() && later.State != record.ApprovalCanceled
		}) {
			m.id = record.ObjectID{Kind: nameApproval, Name: approvalName(&a)}
			m.list(Unresolved, "was "+a.State.String()+" and is canceled; its call may have run")
		}
	}
}

// mergeUsage carries forward the calls that a quota has counted, if the quota still counts the same
// way.
func mergeUsage(m *merging, own, later *record.Usage) {
	if later == nil || own != nil && cmp.Or(cmp.Compare(later.Window, own.Window), cmp.Compare(later.Used, own.Used)) <= 0 {
		return
	}
	key := limits.keyOf(0, later.Limit)
	a, b := limits.get(m.t, key), laterRecord[record.Limit](m, key)
	if a != nil && b != nil && a.Window == b.Window && a.Algorithm == b.Algorithm && slices.Equal(a.Per, b.Per) {
		m.preserve(Carried, "has increased", func() error { return m.t.applyRecovered(&NoteUsage{Put: []record.Usage{*later}}) })
	}
}
