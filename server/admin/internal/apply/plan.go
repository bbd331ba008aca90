package apply

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/consequences"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// An applier drives a planner through all kinds, and commits its plan.
type applier struct {
	*objects.Planner
	h              *Handlers
	removals       []record.ObjectID // of a revert
	upstreams      []*inverse        // of a revert
	revertsCommand bool              // the reverted change is one request for an upstream
}

// build plans the documents of p.spec against p.base.
func (p *applier) build() (err error) {
	h := p.h
	p.Begin()
	defer p.View.Close()
	for _, step := range []func() error{p.loadOwners, p.declareRevert, p.completePatches, p.decodeDocuments, p.planKinds, p.checkReferences, p.tryChangedVariables, p.checkReferrers, p.checkRevertedUpstreams, p.checkListings, p.planOwners, p.checkLockout} {
		if err := step(); err != nil {
			return p.withPreventedLoss(err)
		}
	}
	if len(p.Result.Changes) > adminapi.MaxApplyChanges {
		return tooManyChanges(fmt.Sprintf("%d changes, the limit is %d", len(p.Result.Changes), adminapi.MaxApplyChanges))
	}
	slices.SortStableFunc(p.Result.Changes, func(x, y adminapi.PlannedChange) int {
		return cmp.Compare(rankOf(x), rankOf(y))
	})
	reviewed, _ := json.Marshal([]any{p.Result.Owner, p.Result.Changes}) // wire types always encode
	mac := h.Keys.MAC("plan digest", append(p.Secrets, reviewed)...)     // keyed, so that no one can test a guess of a secret
	if mac == nil {
		return fault.New(fault.Unavailable, "cannot plan: this node has not loaded the cluster's keys").WithHint("try again, or use another node")
	}
	sum := sha256.Sum256(mac)
	p.Result.Digest = hex.EncodeToString(sum[:16])
	p.Result.Consequences, err = consequences.Of(p.Planner, false)
	return err
}

func (p *applier) tryChangedVariables() error { return p.h.Upstreams.TryChangedVariables(p.Planner) }

func (p *applier) decodeDocuments() (err error) {
	p.Documents, err = objects.DecodeDocuments(p.h.AllKinds, p.Spec.Documents)
	for _, d := range p.Documents {
		if d.Of.Naming != adminapi.NamedBySpec {
			p.Declared[d.ID()] = d
		}
	}
	return err
}

// rankOf orders removals before other changes.
func rankOf(c adminapi.PlannedChange) int {
	if c.Action == adminapi.PlanRemove {
		return 0
	}
	return 1
}

func tooManyChanges(size string) error {
	return fault.New(fault.TooLarge, "cannot apply atomically: the plan has %s", size).
		WithHint("nothing was changed; apply a part of the files without --prune first, because unchanged objects do not count")
}

// planKinds plans removals first, so that names and quotas become free, and then writes. The
// exception is a credential, which can be removed only after its upstreams have changed.
func (p *applier) planKinds() error {
	var rules []*objects.Kind
	remove := func(k *objects.Kind) error {
		return p.prune(k, func(old *objects.Stored) error { return k.Remove(p.Planner, old) })
	}
	for _, k := range slices.Backward(p.h.AllKinds[1:]) {
		if k.Put == nil {
			rules = slices.Insert(rules, 0, k)
		} else if err := remove(k); err != nil {
			return err
		}
	}
	for _, k := range p.h.AllKinds {
		if k == rules[0] {
			if err := p.planAccess(rules); err != nil {
				return err
			}
		}
		if k.Put == nil {
			continue
		}
		for _, d := range p.documentsOf(k) {
			if err := p.put(d); err != nil {
				return d.Wrap(err)
			}
		}
	}
	return remove(p.h.AllKinds[0])
}

// documentsOf returns the documents of k, sorted by name so that their order does not affect the
// plan.
func (p *applier) documentsOf(k *objects.Kind) (list []*objects.Document) {
	for _, d := range p.Documents {
		if d.Of == k {
			list = append(list, d)
		}
	}
	slices.SortStableFunc(list, func(x, y *objects.Document) int {
		return cmp.Or(strings.Compare(x.Name, y.Name), bytes.Compare(x.Spec, y.Spec))
	})
	return list
}

// prepare resolves and checks d, and returns the object that it replaces. differs is false if d is
// exactly that object's export.
func (p *applier) prepare(d *objects.Document) (old *objects.Stored, differs bool, err error) {
	k := d.Of
	if err := cmp.Or(p.Ctx.Err(), d.CheckSecret()); err != nil {
		return nil, false, err
	}
	if k.Resolve != nil {
		if err := k.Resolve(p.Planner, d); err != nil {
			return nil, false, err
		}
	}
	if k.Naming == adminapi.NamedBySpec {
		if err := p.Declared.Add(d); err != nil {
			return nil, false, err
		}
	}
	if !objects.CanRead(p.Call, k, d.Name) { // before anything depends on whether the object exists
		needed := k.Ops.Put
		if p.Spec.DryRun {
			needed = k.Ops.Show
		}
		return nil, false, p.Call.CheckAllowed(needed.String(), k.Pattern(d.Name))
	}
	if old, err = k.Get(p.View, d.Name); err != nil || d.IsStoredAs(old) {
		return old, false, err
	}
	if !p.Spec.Resume && p.Reverts == "" { // the documents of the state directory and of a revert do not pass through the client
		if err := checkKnownFields(p.Call, d.Value, old); err != nil {
			return nil, false, err
		}
	}
	return old, true, k.Check(d)
}

// put plans one document. It adds no step if the object ends up unchanged.
func (p *applier) put(d *objects.Document) error {
	old, differs, err := p.prepare(d)
	if err != nil || !differs {
		return err
	}
	before, after := len(p.BeforeApply), len(p.AfterApply)
	err = p.Draft.Try(func() (bool, error) {
		if err := d.Of.Put(p.Planner, d, old); err != nil || d.Inactive {
			return false, err
		}
		err := p.compare(d, old)
		return d.Changed, err
	})
	if !d.Changed {
		p.BeforeApply, p.AfterApply = p.BeforeApply[:before], p.AfterApply[:after]
	}
	return err
}

// compare adds a change to the result if the object of d now differs from old.
func (p *applier) compare(d *objects.Document, old *objects.Stored) error {
	now, err := d.Of.Get(p.View, d.Name)
	if err != nil {
		return err
	}
	change := adminapi.PlannedChange{Action: adminapi.PlanCreate, Kind: d.Kind, Name: d.Name, After: now.Spec}
	if old != nil {
		change.Action, change.Before = adminapi.PlanUpdate, old.Spec
	}
	secret := ""
	if d.Of.Secret != nil && (old == nil || !p.Simulated) { // a caller who cannot write a secret must not test guesses
		secret = d.Of.Secret(p.Planner, now)
		change.SecretChanged = old != nil && secret != d.Of.Secret(p.Planner, old)
	}
	switched := d.Of.Switches != nil && !slices.Equal(d.Of.Switches(old), d.Of.Switches(now))
	if switched {
		change.SwitchesBefore, change.SwitchesAfter = d.Of.Switches(old), d.Of.Switches(now)
	}
	if d.Changed = switched || change.SecretChanged || !bytes.Equal(change.Before, change.After); !d.Changed {
		return nil
	}
	if err := p.checkNewNames(&change); err != nil {
		return err
	}
	if old == nil || change.SecretChanged {
		p.Secrets = append(p.Secrets, []byte(secret))
	}
	owned := p.Owners[d.ID()]
	if change.Drift = owned.DriftAt != 0; owned.Owner != p.Spec.Owner {
		change.FormerOwner = owned.Owner
	}
	p.Result.Changes = append(p.Result.Changes, change)
	return nil
}
