package fsm

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// AddUsage adds calls that a node has counted on one day. It ignores the calls of a removed month.
type AddUsage struct {
	Since  record.LogTime     `cbor:"1,keyasint"`           // when the node began to count
	From   record.LogTime     `cbor:"2,keyasint,omitempty"` // no call in Users ended earlier
	Day    record.Day         `cbor:"3,keyasint,omitempty"`
	Users  []record.UserUsage `cbor:"4,keyasint,omitempty"`
	Tokens []string           `cbor:"5,keyasint,omitempty"` // the API tokens that were presented
	Gaps   []record.UsageGap  `cbor:"6,keyasint,omitempty"`

	Applied record.LogTime `cbor:"7,keyasint,omitempty"` // of the node's state, before it counted any call in Users
}

func (*AddUsage) kind() kind { return kindAddUsage }

func (c *AddUsage) validate() (err error) {
	if c.Since == 0 || len(c.Users)+len(c.Tokens)+len(c.Gaps) > MaxBatchItems {
		return fault.New(fault.Invalid, "invalid usage: must have a start, and at most %d users, tokens and gaps", MaxBatchItems)
	}
	for i := range c.Users {
		err = cmp.Or(err, c.Users[i].Validate())
	}
	for _, name := range c.Tokens {
		err = cmp.Or(err, record.ValidTokenName(name))
	}
	for _, g := range c.Gaps {
		err = cmp.Or(err, record.ValidText("reason", g.Reason, record.MaxName), record.ValidText("node", g.Node, record.MaxName))
	}
	return err
}

func (c *AddUsage) apply(t *tx) Outcome {
	t.changeUsage(true, func(u *usageTx) {
		u.Since = min(cmp.Or(u.Since, c.Since), c.Since)
		for _, g := range c.Gaps {
			u.addGap(g)
		}
		if len(c.Users) > 0 && c.Day >= record.DayOf(u.Floor.Time()) {
			c.addCalls(u)
		}
	})
	for _, name := range c.Tokens {
		if token, _ := tokens.find(t, name); token != nil {
			key := tableTokenUsage.textKey(t.scope, name)
			t.setCount(key, max(t.count(key), uint64(c.Day)))
		}
	}
	return accept()
}

// erasureMargin allows for a node's clock that is ahead of log time.
const erasureMargin = time.Minute

// precedesErasure reports whether the node can have counted calls before it knew that a user was erased
// or released. A partitioned node can do so long after the erasure.
func (c *AddUsage) precedesErasure(t *tx, user record.Principal) bool {
	at := t.userOrNew(user).Erased
	if e := erasures.get(t, erasureKey(t.scope, erasureOf(user))); e != nil {
		at = max(at, e.At)
	}
	return at != 0 && (c.Applied < at || c.From <= t.meta.ClockOffsets.Date(at).Add(erasureMargin))
}

func (c *AddUsage) addCalls(t *usageTx) {
	month := c.Day.Month(0)
	if at, found := slices.BinarySearch(t.Months, month); !found {
		t.Months = slices.Insert(t.Months, at, month)
	}
	var all record.UsageRows
	for i := range c.Users {
		u := &c.Users[i]
		all = append(all, u.Rows...)
		switch {
		case !u.Attributed():
			t.addToPlaceholder(month, u.User.Issuer, u.Rows)
		case c.precedesErasure(t.tx, u.User):
			t.addToPlaceholder(month, record.UsageErased, u.Rows)
		default:
			t.addToUser(month, u)
		}
	}
	t.addToServers(c.Day, all)
}

func (*AddUsage) rejections() []rejection { return nil }

// MaintainUsage removes old usage records (see View.ExpiredUsage), or stores the ages of a server's tools.
type MaintainUsage struct {
	Before record.Day       `cbor:"1,keyasint,omitempty"` // the first month to retain
	Keys   [][]byte         `cbor:"2,keyasint,omitempty"` // of earlier records; other keys are ignored
	More   bool             `cbor:"3,keyasint,omitempty"` // further earlier records exist
	Tools  *record.ToolAges `cbor:"4,keyasint,omitempty"`
}

func (*MaintainUsage) kind() kind { return kindMaintainUsage }

func (c *MaintainUsage) validate() error {
	if len(c.Keys) > MaxBatchItems || c.Tools != nil && len(c.Tools.Listed) > record.MaxSliceItems {
		return fault.New(fault.Invalid, "invalid batch: must have at most %d keys and %d tools", MaxBatchItems, record.MaxSliceItems)
	}
	return nil
}

func (c *MaintainUsage) apply(t *tx) Outcome {
	t.changeUsage(false, c.removeExpired)
	if c.Tools != nil {
		if u, _ := t.upstream(c.Tools.Server); u != nil {
			t.put(tableToolAges.textKey(t.scope, u.Alias), t.encode(c.Tools))
		}
	}
	return accept()
}

func (c *MaintainUsage) removeExpired(t *usageTx) {
	for _, id := range []tableID{tableUserUsage, tableServerUsage} {
		prefix, end := id.key(t.scope), dayKey(id, t.scope, c.Before)
		for _, key := range c.Keys {
			if bytes.HasPrefix(key, prefix) && bytes.Compare(key, end) < 0 {
				t.drop(key)
			}
		}
	}
	floor := record.LogTimeAt(c.Before.Time())
	if !c.More && t.Floor >= floor { // an earlier command has closed these months, so Keys has missed nothing
		t.Months = slices.DeleteFunc(t.Months, func(month record.Day) bool { return month < c.Before })
	}
	t.Floor = max(t.Floor, floor)
	t.Gaps = slices.DeleteFunc(t.Gaps, func(g record.UsageGap) bool { return g.To < t.Floor })
}

func (*MaintainUsage) rejections() []rejection { return nil }
