package fsm

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// ActionApply is the action of the audit events for a plan as a whole and for changes of owner.
const ActionApply = "config.apply"

const maxDirectoryHash = 64 // bytes

var applies = table[record.Applied]{
	key: func(scope record.Scope, _ *record.Applied) []byte { return tableApplied.key(scope) },
	redact: func(a *record.Applied) string {
		a.Directory, a.Revision = record.Directory{}, 0
		return onCluster
	},
}

// A Plan is a set of configuration changes that ApplyChanges applies atomically. Use a Draft to
// compute its steps.
type Plan struct {
	Steps    []Step             `cbor:"1,keyasint,omitempty"`
	Own      []record.Ownership `cbor:"2,keyasint,omitempty"` // objects that are new or already have this owner
	Adopt    []record.Ownership `cbor:"3,keyasint,omitempty"` // like Own, with an audit event for the change of owner
	Release  []record.ObjectID  `cbor:"4,keyasint,omitempty"` // objects that lose their owner
	Requires []record.ObjectID  `cbor:"5,keyasint,omitempty"` // objects that the steps refer to, and that must exist afterward
}

// A Step is an encoded configuration command.
type Step struct {
	Kind   uint16 `cbor:"1,keyasint"`
	Action string `cbor:"2,keyasint,omitempty"` // as in record.Origin
	Body   []byte `cbor:"3,keyasint"`
}

// Command decodes and validates the command of s.
func (s *Step) Command() (Command, error) {
	c, err := newCommand(kind(s.Kind))
	if err != nil {
		return nil, err
	}
	if _, ok := ObjectsOf(c); !ok {
		return nil, fault.New(fault.Invalid, "%s cannot be part of a plan", CommandName(c))
	}
	if err := record.Decode(s.Body, c); err != nil {
		return nil, fault.New(fault.Invalid, "cannot decode %s in a plan: %v", CommandName(c), err)
	}
	return c, cmp.Or((&record.Origin{Action: s.Action}).Validate(), c.validate())
}

// ApplyChanges applies all steps of a Plan and records its ownerships, or changes nothing. The
// encoded Plan consists of the pages that StageChanges stored under Staged, followed by Tail.
type ApplyChanges struct {
	Owner      string    `cbor:"1,keyasint"`
	IfRevision uint64    `cbor:"2,keyasint,omitempty"` // of record.Applied; 0 if nothing was applied yet
	Version    uint32    `cbor:"3,keyasint,omitempty"` // the cluster version that the steps need
	Staged     record.ID `cbor:"4,keyasint,omitzero"`
	Pages      uint32    `cbor:"5,keyasint,omitempty"`
	Tail       []byte    `cbor:"6,keyasint,omitempty"`
	Directory  []byte    `cbor:"7,keyasint,omitempty"` // the new record.Directory.Hash; nil leaves it unchanged

	// Single marks the plan of one request. It has no Owner, and neither depends on record.Applied nor changes it,
	// so it conflicts only with changes of its own objects.
	Single bool              `cbor:"8,keyasint,omitempty"`
	Drift  []record.ObjectID `cbor:"9,keyasint,omitempty"` // the owned objects that such a request has overridden
}

// SinglePlansSince is the cluster version that introduced ApplyChanges.Single.
const SinglePlansSince = 9

func (*ApplyChanges) kind() kind { return kindApplyChanges }

func (c *ApplyChanges) validate() error {
	if len(c.Directory) > maxDirectoryHash {
		return fault.New(fault.Invalid, "the directory hash has %d bytes, the limit is %d", len(c.Directory), maxDirectoryHash)
	}
	if !c.Single && len(c.Drift) > 0 {
		return fault.New(fault.Invalid, "only the plan of a single request can cause drift")
	}
	if !c.Single {
		return record.ValidOwner(c.Owner)
	}
	if c.Owner != "" || c.IfRevision != 0 || c.Directory != nil {
		return fault.New(fault.Invalid, "the plan of a single request cannot have an owner, a revision or a directory")
	}
	for _, id := range c.Drift {
		if err := id.Validate(); err != nil {
			return err
		}
	}
	return nil
}

func (c *ApplyChanges) apply(t *tx) Outcome {
	last := cmp.Or(applies.get(t, tableApplied.key(t.scope)), new(record.Applied))
	if !c.Single && last.Revision != c.IfRevision {
		return reject(fault.Precondition, "owner %s applied its configuration at the same time", quote(last.Owner))
	}
	start := t.savepoint()
	defer t.releaseSavepoint()
	if o := c.applyPlan(t); o.Kind != 0 {
		t.rollBack(start)
		return o
	}
	if c.Single {
		t.markDrift(c.Drift)
		return accept()
	}
	applied := record.Applied{Owner: c.Owner, Plan: t.origin.Plan, Directory: last.Directory, Revision: t.revision}
	if c.Directory != nil {
		applied.Directory = record.Directory{Hash: c.Directory, Timeline: t.meta.Timeline, At: t.now}
	}
	applies.put(t, nil, &applied)
	return accept()
}

func (c *ApplyChanges) applyPlan(t *tx) Outcome {
	data, ok := t.readStaged(c.Staged, c.Pages)
	if !ok {
		return reject(fault.Precondition, "the staged pages of the plan have expired")
	}
	t.dropStaged(c.Staged)
	var plan Plan
	if err := record.Decode(append(data, c.Tail...), &plan); err != nil {
		return reject(fault.Invalid, "cannot decode the plan: %v", err)
	}
	if c.Single && len(plan.Own)+len(plan.Adopt)+len(plan.Release) > 0 {
		return reject(fault.Invalid, "the plan of a single request cannot change owners")
	}
	action := t.action
	t.inPlan = true
	defer func() { t.inPlan = false }()
	for i := range plan.Steps {
		step, err := plan.Steps[i].Command()
		if err != nil {
			return rejectErr(err)
		}
		if action != "" {
			t.action = cmp.Or(plan.Steps[i].Action, kinds[step.kind()].action)
		}
		if o := step.apply(t); o.Kind != 0 {
			return Outcome{Kind: o.Kind, Message: o.Message} // without the revision of the step's record
		}
	}
	t.action, t.switched = action, t.switched || len(plan.Steps) > 0
	for _, id := range plan.Requires {
		if !t.exists(id) {
			return reject(fault.Precondition, "%s was removed at the same time", quote(id.String()))
		}
	}
	return c.recordOwners(t, &plan)
}

func (c *ApplyChanges) recordOwners(t *tx, plan *Plan) Outcome {
	for i, o := range append(plan.Own, plan.Adopt...) {
		if err := o.Object.Validate(); err != nil {
			return rejectErr(err)
		}
		now := &record.Ownership{Object: o.Object, Owner: c.Owner, Restricts: o.Restricts}
		if i >= len(plan.Own) {
			before := cmp.Or(ownerships.get(t, ownershipKey(t.scope, o.Object)), &record.Ownership{Object: o.Object})
			t.auditChange(tableOwnership, onCluster, before, now)
		}
		ownerships.put(t, nil, now)
	}
	for _, id := range plan.Release {
		t.remove(ownershipKey(t.scope, id))
	}
	return accept()
}

// exists reports whether an object exists. It returns true for the kinds that nothing refers to, and
// for roles, which ChangeAccess checks.
func (t *tx) exists(id record.ObjectID) bool {
	has := func(table tableID) bool { return t.get(table.textKey(t.scope, id.Name)) != nil }
	switch k := record.KindByName(id.Kind); {
	case k != nil:
		return t.get(objectsOfKind(k).keyOf(t.scope, id.Name)) != nil
	case id.Kind == record.KindCredential:
		return has(tableCredential)
	case id.Kind == record.KindUpstream:
		return has(tableUpstream)
	case id.Kind == record.KindVirtual:
		return has(tableVirtual)
	}
	return true
}

func (*ApplyChanges) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "another plan was applied, the staged pages have expired, a required object is missing, or a step is rejected this way"},
		{fault.Conflict, "a step is rejected this way"},
		{fault.NotFound, "a step is rejected this way"},
		{fault.Quota, "a step is rejected this way"},
	}
}

// Applied returns the latest apply, or the zero value if there was none.
func (v *View) Applied(scope record.Scope) (a record.Applied, err error) {
	_, err = v.read(tableApplied.key(scope), &a)
	return a, err
}
