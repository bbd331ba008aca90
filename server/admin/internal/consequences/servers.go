package consequences

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/tools"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// The levels of two settings of an upstream, from the weakest to the strictest. Other values rank lowest.
var (
	pinLevels     = []string{record.PinOff, record.PinReport, record.PinChanges, record.PinEverything}
	sandboxLevels = []string{record.SandboxShield, record.SandboxStrict}
)

func (c *comparison) compareUpstream(object *change) error {
	if !object.readable {
		return nil
	}
	if object.kind.Secret(c.Planner, object.before) != "" {
		c.compareSecret(object, "a hidden value in the URLs or the metadata of server "+object.Name)
	}
	if object.after == nil {
		if err := c.loseReview(object); err != nil {
			return err
		}
		return c.addDependents(object)
	}
	before := objects.RecordOf[record.Upstream](object.before)
	after := objects.RecordOf[record.Upstream](object.after)
	c.compareRestrictions(object, before, after)
	if after.Disabled && !before.Disabled {
		return c.addDependents(object)
	}
	return nil
}

func (c *comparison) compareRestrictions(object *change, before, after *record.Upstream) {
	if slices.Index(pinLevels, after.Pin) < slices.Index(pinLevels, before.Pin) {
		effect := "reach clients without a review"
		switch {
		case after.Pin == record.PinChanges:
			effect = "need a review only if they were not in its first listing"
		case before.Pin == record.PinReport:
			effect = "are no longer reported for review"
		}
		c.add(adminapi.EffectWeakened, object.ObjectID, "new and changed definitions of server %s %s", object.Name, effect)
	}
	lowersSandbox := slices.Index(sandboxLevels, after.RequireSandbox) < slices.Index(sandboxLevels, before.RequireSandbox)
	if lowersSandbox && after.Transport == record.TransportStdio {
		c.add(adminapi.EffectWeakened, object.ObjectID, "server %s no longer requires the sandbox %s", object.Name, before.RequireSandbox)
	}
	if fsm.UpstreamSharesMore(before, after) {
		c.add(adminapi.EffectWeakened, object.ObjectID, "server %s shares its sessions or processes among more callers", object.Name)
	}
	if fsm.OverridesAllowMore(before.Overrides, after.Overrides) {
		c.add(adminapi.EffectWeakened, object.ObjectID, "the overrides of server %s can allow calls that they restricted", object.Name)
	}
}

// loseReview adds the rejections that are deleted with an upstream, which happens before fsm.LastingReviewsSince.
func (c *comparison) loseReview(object *change) error {
	if !c.Call.AllowedAny(operation.UpstreamNamed(object.Name), adminapi.OpDefinitions) {
		return nil
	}
	review, err := operation.Optional(c.Base.Review(0, object.Name))
	if err != nil {
		return err
	}
	retained, err := operation.Optional(c.after.Review(0, object.Name))
	if err != nil {
		return err
	}
	rejected := items{count: len(review.Rejected) - len(retained.Rejected)}
	if rejected.count > 0 {
		c.addItems(adminapi.EffectWeakened, object.ObjectID, rejected, "the review of server %s is deleted, so a new server with that name can serve %s", object.Name, rejected.counted("rejected definition"))
	}
	return nil
}

func (c *comparison) compareVirtual(object *change) error {
	if object.after != nil || !object.readable {
		return nil
	}
	return c.addDependents(object)
}

// addDependents adds the objects that still name a server after it is removed or disabled.
func (c *comparison) addDependents(object *change) error {
	snapshot, _ := c.Names.Catalog.Current(c.Ctx) // a stale catalog is sufficient
	handlers := tools.Handlers{Names: c.Names}
	dependents, err := handlers.DependentsOf(c.Call, c.after, snapshot, object.Name)
	if err != nil {
		return err
	}
	sentences := dependents.Warnings
	// Removal describes the access rules from before the plan.
	if object.after == nil && !c.changesAny(record.KindRole, record.KindGrant) {
		sentences = append(sentences, dependents.Removal...)
	}
	for _, sentence := range sentences {
		c.add(adminapi.EffectOther, object.ObjectID, "%s", sentence)
	}
	return nil
}

// changesAny reports whether the plan changes an object of one of the kinds.
func (c *comparison) changesAny(kinds ...string) bool {
	return slices.ContainsFunc(c.changes, func(object *change) bool { return slices.Contains(kinds, object.Kind) })
}
