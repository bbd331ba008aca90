package fsm

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on plans.
const (
	MaxPlanBytes   = 4 << 20
	PlanPageBytes  = 120 << 10 // fits in a record and in a proposal
	maxStagedPlans = 8
	stagedPlanTTL  = time.Minute
)

// A stagedPlan counts the pages of a plan that has not been applied yet.
type stagedPlan struct {
	ID    record.ID      `cbor:"1,keyasint"`
	Pages uint32         `cbor:"2,keyasint"`
	At    record.LogTime `cbor:"3,keyasint"` // when the first page was stored
}

var stagedPlans = table[[]stagedPlan]{
	key: func(scope record.Scope, _ *[]stagedPlan) []byte { return tableStagedPlans.key(scope) },
}

func planPageKey(scope record.Scope, id record.ID, number uint32) []byte {
	return binary.BigEndian.AppendUint32(append(tablePlanPage.key(scope), id[:]...), number)
}

// StageChanges stores the next page of a Plan, or of an upstream's operations, that is too large for one
// proposal. Without Data, it discards the pages instead. Pages that are abandoned for a minute are removed
// by the next StageChanges or ApplyChanges.
type StageChanges struct {
	ID     record.ID `cbor:"1,keyasint"`
	Number uint32    `cbor:"2,keyasint,omitempty"` // starts at 0
	Data   []byte    `cbor:"3,keyasint,omitempty"`
}

func (*StageChanges) kind() kind { return kindStageChanges }

func (c *StageChanges) validate() error {
	if c.ID.IsZero() || len(c.Data) > PlanPageBytes || c.Number > MaxPlanBytes/PlanPageBytes {
		return fault.New(fault.Invalid, "invalid page %d of a plan: must have an ID and at most %d bytes, in a plan of at most %d", c.Number, PlanPageBytes, MaxPlanBytes)
	}
	return nil
}

func (c *StageChanges) apply(t *tx) Outcome {
	if len(c.Data) == 0 {
		t.dropStaged(c.ID)
		return accept()
	}
	live := slices.DeleteFunc(t.staged(), t.hasExpired)
	switch at := slices.IndexFunc(live, func(p stagedPlan) bool { return p.ID == c.ID }); {
	case at < 0 && c.Number != 0, at >= 0 && c.Number != live[at].Pages:
		return reject(fault.Precondition, "page %d of the plan does not follow its staged pages", c.Number)
	case at >= 0:
		live[at].Pages++
	case len(live) == maxStagedPlans:
		return reject(fault.Overloaded, "%d large applies are in progress; try again in a minute", maxStagedPlans)
	default:
		live = append(live, stagedPlan{ID: c.ID, Pages: 1, At: t.now})
	}
	t.dropStaged(record.ID{})
	t.put(planPageKey(t.scope, c.ID, c.Number), t.encode(c.Data))
	stagedPlans.put(t, nil, &live)
	return accept()
}

func (*StageChanges) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "it does not follow the latest page"},
		{fault.Overloaded, "the limit of staged plans is reached"},
	}
}

func (t *tx) staged() []stagedPlan {
	if list := stagedPlans.get(t, tableStagedPlans.key(t.scope)); list != nil {
		return *list
	}
	return nil
}

func (t *tx) hasExpired(p stagedPlan) bool { return p.At.Add(stagedPlanTTL) < t.now }

// dropStaged removes the pages of the plan with the given ID and of all expired plans.
func (t *tx) dropStaged(id record.ID) {
	var left []stagedPlan
	for _, p := range t.staged() {
		if p.ID != id && !t.hasExpired(p) {
			left = append(left, p)
			continue
		}
		for number := range p.Pages {
			t.remove(planPageKey(t.scope, p.ID, number))
		}
	}
	if left == nil {
		t.remove(tableStagedPlans.key(t.scope))
	} else {
		stagedPlans.put(t, nil, &left)
	}
}

// readStaged returns the first n pages with an ID. ok is false if one is missing.
func (t *tx) readStaged(id record.ID, n uint32) (data []byte, ok bool) {
	for number := range n {
		var page []byte
		if record.Unmarshal(t.get(planPageKey(t.scope, id, number)), &page) != nil {
			return nil, false
		}
		data = append(data, page...)
	}
	return data, true
}
