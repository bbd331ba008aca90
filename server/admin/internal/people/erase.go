package people

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

func (h *Handlers) erase(ctx context.Context, c *operation.Call, r *adminapi.EraseAuditSpec) (erased adminapi.ErasedAudit, info adminapi.Info, err error) {
	user, err := h.userToErase(ctx, c, r.User)
	if err != nil {
		return erased, info, err
	}
	r.User = record.UserOf(user).String() // the record of this request must not contain the address
	held, info, err := h.readHoldings(ctx, c, user, ownSpellings)
	if err != nil {
		return erased, info, err
	}
	if err := held.checkNoFiles(); err != nil {
		return erased, info, err
	}
	erased.DryRun = r.DryRun
	erased.Remaining = held.describeUnerased()
	for _, u := range append(held.former, held.user) {
		info, err = eraseID(held.Resolver, r, &u, &erased)
		if err != nil {
			return erased, info, err
		}
	}
	return erased, info, nil
}

// userToErase returns the single user that text names.
func (h *Handlers) userToErase(ctx context.Context, c *operation.Call, text string) (none record.Principal, err error) {
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return none, err
	}
	h.Names.FlushUsers(ctx, c)
	if strings.Contains(text, "@") && n.FindsUser(text) {
		return n.FindUser(text)
	}
	resolved, err := n.AuditSubject("user", text)
	if err != nil {
		return none, err
	}
	name, isToken := strings.CutPrefix(text, lookup.TokenPrefix)
	if isToken && resolved != lookup.TokenUser(name) { // an erasure cannot be undone
		return none, fault.New(fault.Invalid, "cannot erase the events of %s alone: the token acts as another user", text).
			WithHint("to erase all events of that user, name the user as ISSUER#NAME")
	}
	subject, _ := record.ParseSubject(resolved)
	if subject.Kind != record.SubjectUser {
		return none, fault.InvalidValue("user", "%.80q: must be a single user, as user:ISSUER#NAME", text)
	}
	return subject.Principal(), nil
}

// ownSpellings returns the other spellings of an ID that belong to the same account at the provider.
func ownSpellings(view *fsm.View, user record.Principal) ([]record.Principal, error) {
	spellings, err := view.UserSpellings(0, user)
	if err != nil {
		return nil, err
	}
	spellings = slices.DeleteFunc(spellings, func(id record.Principal) bool { return id == user })
	return lookup.WithoutOtherAccounts(view, user, spellings)
}

// describeUnerased lists the resources that an erasure leaves as they are.
func (held *holdings) describeUnerased() string {
	var list []string
	for _, row := range resources {
		if count := held.counts[row.name]; count > 0 && !row.erased {
			list = append(list, fmt.Sprintf("%s (%d)", row.name, count))
		}
	}
	return strings.Join(list, ", ")
}

// eraseID erases the events and the name of one ID, and adds the result to erased.
func eraseID(n *lookup.Resolver, r *adminapi.EraseAuditSpec, u *record.User, erased *adminapi.ErasedAudit) (adminapi.Info, error) {
	view, info, err := n.Call.View(n.Ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return info, err
	}
	plan, err := planErasure(n.Call, view, u)
	view.Close()
	if err != nil {
		return info, err
	}
	if erased.Rules == "" {
		erased.Rules = strings.Join(plan.rules, ", ")
	}
	erased.Changes += uint64(len(plan.changes))
	if r.DryRun {
		return info, nil
	}

	batches := slices.Collect(slices.Chunk(plan.changes, fsm.MaxBatchItems))
	if len(batches) == 0 {
		batches = append(batches, nil)
	}
	erasure := record.Erasure{Of: record.ErasureOf(record.UserOf(u.Principal).String())}
	for _, batch := range batches {
		var outcome fsm.Outcome
		outcome, info, err = n.Call.Propose(n.Ctx, adminapi.WriteOptions{}, r, &fsm.EraseAudit{Erasure: erasure, Changes: batch, User: plan.described})
		if err != nil {
			return info, err
		}
		erased.Receipt = operation.ReceiptOf(outcome)
	}
	return info, nil
}

// An erasurePlan holds what the state has about one ID.
type erasurePlan struct {
	changes   []uint64          // the configuration change events that are not yet erased
	described *record.Principal // the ID, if a record has the user's name
	rules     []string          // that contain an address of the user
}

func planErasure(c *operation.Call, view *fsm.View, u *record.User) (plan erasurePlan, err error) {
	subject := record.UserOf(u.Principal).String()
	for event, err := range view.Changes(0, 0) {
		if err != nil {
			return plan, err
		}
		if event.Erased == nil && audit.UserOf(event.Actor) == subject {
			plan.changes = append(plan.changes, event.Number)
		}
	}
	provisioned, err := view.DirectoryUser(0, u.Principal)
	if err != nil {
		return plan, err
	}
	if u.FirstSeen == 0 && u.Identity == (record.Identity{}) && !provisioned.State.Listed() {
		return plan, nil
	}
	plan.described = &u.Principal
	readsUsers := c.CheckReadsUsers() == nil
	plan.rules, err = lookup.RulesNaming(c, view, func(s record.Subject) bool { return readsUsers && lookup.OwnsAddress(u, s) })
	return plan, err
}
