package fsm

import (
	"iter"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// MaxTaintedCallers is the maximum number of callers with taints in a scope.
const MaxTaintedCallers = 100_000

var taints = table[record.Taints]{
	key:    func(scope record.Scope, t *record.Taints) []byte { return taintKey(scope, t.Key) },
	redact: func(t *record.Taints) string { return onUser(t.Key.User) },
}

func taintKey(scope record.Scope, k record.TaintKey) []byte {
	return tableTaint.textKey(scope, k.Encode())
}

// Taints returns the taints of a caller, including those that have expired.
func (v *View) Taints(scope record.Scope, k record.TaintKey) (record.Taints, error) {
	t := record.Taints{Key: k}
	_, err := v.read(taintKey(scope, k), &t)
	return t, err
}

// TaintedCallers lists the callers whose encoded keys sort after behind. If user is not nil, it
// lists only that user's clients.
func (v *View) TaintedCallers(scope record.Scope, user *record.Principal, behind string) iter.Seq2[record.Taints, error] {
	lower, upper := page(tableTaint.key(scope), behind)
	if user != nil {
		prefix := taintKey(scope, record.TaintKey{User: *user})
		lower, upper = []byte(max(string(lower), string(prefix))), prefixEnd(prefix)
		lower = []byte(min(string(lower), string(upper)))
	}
	return viewRecords[record.Taints](v, lower, upper)
}

// PutTaint gives a caller a taint, or extends it. It never shortens a taint.
type PutTaint struct {
	Key  record.TaintKey `cbor:"1,keyasint"`
	Name string          `cbor:"2,keyasint"`
	For  uint64          `cbor:"3,keyasint"` // in ms
}

func (*PutTaint) kind() kind { return kindPutTaint }

func (c *PutTaint) validate() error {
	if c.For == 0 || c.For > uint64(2*record.MaxTaintPeriod.Milliseconds()) {
		return fault.New(fault.Invalid, "invalid taint period of %d ms: must be from 1 ms to 60 days", c.For)
	}
	if err := record.ValidTaintName(c.Name); err != nil {
		return err
	}
	return c.Key.Validate()
}

func (c *PutTaint) apply(t *tx) Outcome {
	old, next := taints.get(t, taintKey(t.scope, c.Key)), record.Taints{Key: c.Key}
	if old != nil {
		next.List = old.Live(t.now)
	} else if t.count(tableTaintCount.key(t.scope)) >= MaxTaintedCallers {
		return reject(fault.Quota, "the limit of %d callers with taints is reached", MaxTaintedCallers)
	}
	expires := t.now.Add(time.Duration(c.For) * time.Millisecond)
	switch i := slices.IndexFunc(next.List, func(one record.Taint) bool { return one.Name == c.Name }); {
	case i >= 0:
		next.List[i].Expires = max(next.List[i].Expires, expires)
	case len(next.List) == record.MaxCallerTaints:
		return reject(fault.Quota, "the limit of %d taints for one caller is reached", record.MaxCallerTaints)
	default:
		next.List = append(next.List, record.Taint{Name: c.Name, Expires: expires})
	}
	if old == nil {
		t.addCount(tableTaintCount.key(t.scope), 1)
	}
	taints.put(t, nil, &next)
	return accept()
}

func (*PutTaint) rejections() []rejection {
	return []rejection{{fault.Quota, "the limit for the caller or the cluster is reached"}}
}

// DropTaints removes taints from callers. It skips callers that have no such taint.
type DropTaints struct {
	Keys    []record.TaintKey `cbor:"1,keyasint"`
	Name    string            `cbor:"2,keyasint,omitempty"` // "" means every taint
	Expired bool              `cbor:"3,keyasint,omitempty"` // only taints that have expired; writes no audit event
}

func (*DropTaints) kind() kind { return kindDropTaints }

func (c *DropTaints) validate() error {
	if len(c.Keys) == 0 || len(c.Keys) > MaxPurgeBatch {
		return fault.New(fault.Invalid, "invalid batch of %d callers: must have 1 to %d", len(c.Keys), MaxPurgeBatch)
	}
	for _, k := range c.Keys {
		if err := k.Validate(); err != nil {
			return err
		}
	}
	if c.Name == "" {
		return nil
	}
	return record.ValidTaintName(c.Name)
}

func (c *DropTaints) apply(t *tx) Outcome {
	if c.Expired {
		t.action = ""
	}
	var n Counts
	for _, k := range c.Keys {
		old := taints.get(t, taintKey(t.scope, k))
		if old == nil {
			n.Skipped++
			continue
		}
		next := record.Taints{Key: k, List: slices.DeleteFunc(slices.Clone(old.List), func(one record.Taint) bool {
			return (c.Name == "" || one.Name == c.Name) && (!c.Expired || one.Expires <= t.now)
		})}
		switch len(next.List) {
		case len(old.List):
			n.Skipped++
			continue
		case 0:
			taints.remove(t, old)
			t.addCount(tableTaintCount.key(t.scope), -1)
		default:
			taints.put(t, nil, &next)
		}
		n.Changed++
	}
	return acceptCounts(t, n)
}

func (*DropTaints) rejections() []rejection { return nil }
