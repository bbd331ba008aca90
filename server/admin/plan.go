package admin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/access"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/exchange"
)

// maxPlanWarnings limits the warnings and the conflicts of one plan.
const maxPlanWarnings = 50

// A planner computes the plan for an apply. It runs the ordinary operations, with their
// authorization, guards and validation, against a draft of the state. A change in a plan therefore
// cannot be treated differently from the same change in a single request.
type planner struct {
	ctx       context.Context
	call      *call
	spec      *adminapi.ApplySpec
	directory []byte // the hash of the state directory, if the documents are its content
	documents []*document
	discover  map[string]bool // the login credentials whose providers can be contacted

	real   *API
	api    *API // like real, but reads and writes the draft
	draft  *fsm.Draft
	base   *fsm.View // the state before the plan
	view   *fsm.View // the state after the steps so far
	policy *access.Policy
	owners map[record.ObjectID]record.Ownership

	declared  documentSet
	resolvers map[bool]*nameResolver // by simulated; cleared when the servers change
	simulated bool                   // the current operation runs as an administrator; see runWith
	wasDenied bool                   // an operation was simulated
	used      map[string]*access.Act // for each permission, an action that the plan needs

	result      adminapi.Plan
	plan        fsm.Plan
	missing     []string // owned objects that no document declares
	secrets     [][]byte // the new secrets, for the digest
	beforeApply []func(context.Context) error
	afterApply  []func(context.Context)
}

// draftReplica is the raftnode.Replica of a planner's API.
type draftReplica struct{ draft *fsm.Draft }

func (r draftReplica) Read(_ context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	return r.draft.View(), raftnode.ReadInfo{Mode: o.Mode}, nil
}

func (r draftReplica) Propose(_ context.Context, request raftnode.Request) (raftnode.Receipt, error) {
	outcome, err := r.draft.Apply(request.Command, request.Origin.Action)
	return raftnode.Receipt{Outcome: outcome}, cmp.Or(err, outcome.Err())
}

// build plans the documents of p.spec against p.base.
func (p *planner) build() (err error) {
	a := p.real
	if p.documents, err = decodeDocuments(a.kinds, p.spec.Documents); err != nil {
		return err
	}
	p.draft = fsm.NewDraft(p.base, p.call.caller.Principal, record.LogTimeAt(time.Now()))
	p.view = p.draft.View()
	defer p.view.Close()
	p.api = &API{c: a.c, log: a.log, byName: a.byName, plan: p}
	p.api.c.Replica = draftReplica{p.draft}
	p.declared, p.resolvers, p.used = make(documentSet), make(map[bool]*nameResolver), make(map[string]*access.Act)
	p.result = adminapi.Plan{Owner: p.spec.Owner, Changes: []adminapi.PlannedChange{}}
	for _, d := range p.documents {
		if d.kind.Naming != adminapi.NamedBySpec {
			p.declared[d.id()] = d
		}
	}
	for _, step := range []func() error{p.loadOwners, p.planKinds, p.checkReferences, p.checkListings, p.planOwners, p.checkLockout} {
		if err := step(); err != nil {
			return err
		}
	}
	if len(p.result.Changes) > adminapi.MaxApplyChanges {
		return tooManyChanges(fmt.Sprintf("%d changes, the limit is %d", len(p.result.Changes), adminapi.MaxApplyChanges))
	}
	slices.SortStableFunc(p.result.Changes, func(x, y adminapi.PlannedChange) int {
		return cmp.Compare(rankOf(x), rankOf(y))
	})
	reviewed, _ := json.Marshal([]any{p.result.Owner, p.result.Changes}) // wire types always encode
	mac := a.c.Keys.MAC("plan digest", append(p.secrets, reviewed)...)   // keyed, so that no one can test a guess of a secret
	if mac == nil {
		return fault.New(fault.Unavailable, "cannot plan: this node has not loaded the cluster's keys").WithHint("try again, or use another node")
	}
	sum := sha256.Sum256(mac)
	p.result.Digest = hex.EncodeToString(sum[:16])
	return nil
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
func (p *planner) planKinds() error {
	var rules []*kind
	remove := func(k *kind) error {
		return p.prune(k, func(old *stored) error { return k.remove(p, old) })
	}
	for _, k := range slices.Backward(p.real.kinds[1:]) {
		if k.put == nil {
			rules = slices.Insert(rules, 0, k)
		} else if err := remove(k); err != nil {
			return err
		}
	}
	for _, k := range p.real.kinds {
		if k == rules[0] {
			if err := p.planAccess(rules); err != nil {
				return err
			}
		}
		if k.put == nil {
			continue
		}
		for _, d := range p.documentsOf(k) {
			if err := p.put(d); err != nil {
				return d.wrap(err)
			}
		}
	}
	return remove(p.real.kinds[0])
}

// documentsOf returns the documents of k, sorted by name so that their order does not affect the
// plan.
func (p *planner) documentsOf(k *kind) (list []*document) {
	for _, d := range p.documents {
		if d.kind == k {
			list = append(list, d)
		}
	}
	slices.SortStableFunc(list, func(x, y *document) int {
		return cmp.Or(strings.Compare(x.Name, y.Name), bytes.Compare(x.Spec, y.Spec))
	})
	return list
}

// prepare resolves and checks d, and returns the object that it replaces. differs is false if d is
// exactly that object's export.
func (p *planner) prepare(d *document) (old *stored, differs bool, err error) {
	k := d.kind
	if err := cmp.Or(p.ctx.Err(), d.checkSecret()); err != nil {
		return nil, false, err
	}
	if k.resolve != nil {
		if err := k.resolve(p, d); err != nil {
			return nil, false, err
		}
	}
	if k.Naming == adminapi.NamedBySpec {
		if err := p.declared.add(d); err != nil {
			return nil, false, err
		}
	}
	if !p.call.canRead(k, d.Name) { // before anything depends on whether the object exists
		needed := k.ops.Put
		if p.spec.DryRun {
			needed = k.ops.Show
		}
		return nil, false, p.call.checkAllowed(needed.String(), k.pattern(d.Name))
	}
	if old, err = k.get(p.view, d.Name); err != nil || d.isStoredAs(old) {
		return old, false, err
	}
	if version := p.call.version; version != 0 {
		if err := preserve(d.spec, old, max(version, fsm.ApplySince, versionUsed(d.spec, d.Spec))); err != nil {
			return nil, false, err
		}
	}
	return old, true, k.check(d)
}

// canRead reports whether the caller is allowed to see an object.
func (c *call) canRead(k *kind, name string) bool {
	return c.allowedAny(k.pattern(name), k.ops.Show, k.ops.Put)
}

// put plans one document. It adds no step if the object ends up unchanged.
func (p *planner) put(d *document) error {
	old, differs, err := p.prepare(d)
	if err != nil || !differs {
		return err
	}
	before, after := len(p.beforeApply), len(p.afterApply)
	err = p.draft.Try(func() (bool, error) {
		if err := d.kind.put(p, d, old); err != nil || d.inactive {
			return false, err
		}
		err := p.compare(d, old)
		return d.changed, err
	})
	if !d.changed {
		p.beforeApply, p.afterApply = p.beforeApply[:before], p.afterApply[:after]
	}
	return err
}

// compare adds a change to the result if the object of d now differs from old.
func (p *planner) compare(d *document, old *stored) error {
	now, err := d.kind.get(p.view, d.Name)
	if err != nil {
		return err
	}
	change := adminapi.PlannedChange{Action: adminapi.PlanCreate, Kind: d.Kind, Name: d.Name, After: now.spec}
	if old != nil {
		change.Action, change.Before = adminapi.PlanUpdate, old.spec
	}
	secret := ""
	if d.kind.secret != nil && (old == nil || !p.simulated) { // a caller who cannot write a secret must not test guesses
		secret = d.kind.secret(p, now)
		change.SecretChanged = old != nil && secret != d.kind.secret(p, old)
	}
	if d.changed = change.SecretChanged || !bytes.Equal(change.Before, change.After); !d.changed {
		return nil
	}
	if old == nil || change.SecretChanged {
		p.secrets = append(p.secrets, []byte(secret))
	}
	owned := p.owners[d.id()]
	if change.Drift = owned.DriftAt != 0; owned.Owner != p.spec.Owner {
		change.FormerOwner = owned.Owner
	}
	p.result.Changes = append(p.result.Changes, change)
	return nil
}

// run runs an operation against the draft.
func (p *planner) run(op adminapi.Op, r request) error {
	return p.runWith(op, r, func(ctx context.Context, c *call) error {
		_, _, err := c.route.do(p.api, ctx, c, r)
		return err
	})
}

// runWith authorizes and guards an operation, and then calls do in place of its handler. In a dry
// run by a caller who is allowed to read everything, such as a viewer, a denied operation runs as an
// administrator, so that a review needs no write access.
func (p *planner) runWith(op adminapi.Op, r request, do func(context.Context, *call) error) error {
	attempt := func(caller exchange.Caller) error {
		c, about := new(*p.call), r.About()
		c.route, c.caller, c.role, c.all = p.api.byName[op.String()], caller, "", false
		c.rights = p.policy.Of(&c.caller)
		act := c.act(op.String(), about.Pattern())
		if c.all = c.rights.May(act).OK; !c.all && (!about.Some || c.rights.MaySome(act) == "") {
			return c.checkAllowed(act.Operation, act.On)
		}
		if !p.simulated {
			p.used[act.Operation] = act
		}
		ctx := context.WithValue(p.ctx, callKey{}, c)
		if err := p.api.guard(ctx, c, r); err != nil {
			return err
		}
		return do(ctx, c)
	}
	p.simulated = false
	err := attempt(p.call.caller)
	if about := r.About(); about.Kind == record.PatternUpstream || about.Kind == record.PatternVirtual {
		defer clear(p.resolvers)
	}
	switch {
	case fault.Of(err) != fault.Forbidden:
	case !p.spec.DryRun:
		p.real.auditOperation(p.call, op.String(), r.About().Pattern(), time.Now(), err)
	case p.call.canReadEverything(p.real.kinds):
		p.noteDenial(err)
		p.simulated = true
		return attempt(exchange.Caller{Principal: p.call.caller.Principal, Method: auth.MethodToken, Admin: true})
	}
	return err
}

// noteDenial warns about the first denial in a dry run.
func (p *planner) noteDenial(err error) {
	if !p.wasDenied {
		p.wasDenied = true
		p.warn("you are not allowed to apply this plan, and secrets that you cannot write are not compared (%s)", fault.As(err).Message)
	}
}

// canReadEverything reports whether the caller sees every object that an operation can refer to.
func (c *call) canReadEverything(kinds []*kind) bool {
	return !slices.ContainsFunc(kinds, func(k *kind) bool {
		return k.Naming != adminapi.Singleton && !c.allowedAny(record.Pattern{What: record.PatternAll}, k.ops.Show)
	})
}

// resolver returns the caller's resolver for the draft.
func (p *planner) resolver() (*nameResolver, error) {
	p.simulated = false
	return p.api.newNameResolver(p.ctx)
}

func (p *planner) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); len(p.result.Warnings) < maxPlanWarnings && !slices.Contains(p.result.Warnings, text) {
		p.result.Warnings = append(p.result.Warnings, text)
	}
}

// skipExpired makes d inactive if it has expired, so that files do not stop applying as time passes.
func (p *planner) skipExpired(d *document, expires adminapi.Time) bool {
	if d.inactive = hasPassed(expires); d.inactive {
		p.warn("%s expired at %v and is ignored", d.id(), expires)
	}
	return d.inactive
}

// beforeCommit calls do. In a plan, it postpones the call until the plan is about to be applied.
func (a *API) beforeCommit(ctx context.Context, do func(*API, context.Context) error) error {
	if a.plan == nil {
		return do(a, ctx)
	}
	a.plan.beforeApply = append(a.plan.beforeApply, func(ctx context.Context) error { return do(a.plan.real, ctx) })
	return nil
}

// afterCommit calls do. In a plan, it postpones the call until the plan has been applied.
func (a *API) afterCommit(ctx context.Context, do func(context.Context)) {
	if a.plan == nil {
		do(ctx)
		return
	}
	a.plan.afterApply = append(a.plan.afterApply, do)
}
