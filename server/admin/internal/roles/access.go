package roles

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) access(ctx context.Context, c *operation.Call, r *adminapi.AccessRequest) (adminapi.Access, adminapi.Info, error) {
	policy, info, err := c.Rules(ctx, r.ReadOptions)
	if err != nil {
		return adminapi.Access{}, info, err
	}
	all := adminapi.Access{
		AccessSettings: adminapi.AccessSettingsOf(new(policy.Settings.WithDefaults())), Revision: policy.Revision,
		Roles: []adminapi.Role{}, Grants: []adminapi.Grant{}, Blocks: []adminapi.Block{},
	}
	terms, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return adminapi.Access{}, info, err
	}
	if r.Server != "" {
		page, err := holders(terms, policy, r)
		all.Holders, all.Next = page.Items, page.Next
		return all, info, err
	}
	var revision uint64
	var done int
	if r.After != "" {
		if _, err := fmt.Sscanf(r.After, "%d.%d", &revision, &done); err != nil || done < 0 {
			return adminapi.Access{}, info, fault.InvalidValue("after", "%.40q: must be the next value of a previous page", r.After)
		}
		if revision != policy.Revision {
			return adminapi.Access{}, info, fault.New(fault.Precondition, "the access rules have changed since the previous page").WithHint("list them again from the first page")
		}
	}
	bytes, at := 0, 0
	// page adds a rule if it is visible, was not on an earlier page, and fits.
	page := func(on record.Pattern, size int, add func()) {
		if at++; at <= done || all.Next != "" || !c.All && !c.CanSee(on) {
			return
		}
		if bytes += size; bytes > operation.MaxPageBytes && bytes > size {
			all.Next = fmt.Sprintf("%d.%d", policy.Revision, at-1)
			return
		}
		add()
	}
	roles, grants, blocks := policy.Rules()
	for _, role := range withBuiltInRoles(roles) {
		page(operation.RoleNamed(role.Name), roleSize(&role), func() { all.Roles = append(all.Roles, showRole(terms, &role)) })
	}
	for _, g := range grants {
		page(operation.RoleNamed(g.Role), grantSize(&g), func() { all.Grants = append(all.Grants, showGrant(terms, &g)) })
	}
	for _, b := range blocks {
		shown := adminapi.BlockOf(&b)
		shown.Expired = c.HasPassed(shown.Until)
		page(operation.SubjectNamed(b.Subject), 256+len(b.Subject)+len(b.Reason), func() { all.Blocks = append(all.Blocks, shown) })
	}
	info.Revision = policy.Revision
	return all, info, nil
}

func roleSize(r *record.Role) int {
	n := 256 + len(r.When) + len(r.Description)
	for _, text := range slices.Concat(r.Permissions, r.Resources) {
		n += 2 * len(text) // may be repeated in Unknown
	}
	return n
}

func grantSize(g *record.Grant) int {
	n := 320 + len(g.Subject)
	for _, part := range g.Parts() {
		for _, text := range slices.Concat(part.On, part.Scopes) {
			n += 2 * len(text)
		}
	}
	n += 64 * len(g.Also)
	return n
}

// ChangeAccess changes roles, grants, blocks and the access mode in one step.
func (h *Handlers) ChangeAccess(ctx context.Context, c *operation.Call, r *adminapi.ChangeAccessRequest) (adminapi.ChangedAccess, adminapi.Info, error) {
	change, info, err := h.newProposedChange(ctx, c, r)
	writesNothing := err != nil || len(change.changes) == 0
	if writesNothing && r.IdempotencyKey != "" {
		// If this is a retry, the rules may already be as requested. Propose a command with an
		// impossible revision, which succeeds only as the replay of a known key.
		if receipt, info, err := c.Write(ctx, r.WriteOptions, r, &fsm.ChangeAccess{IfRevision: math.MaxUint64}); err == nil {
			return replayedResponse(receipt), info, nil
		}
	}
	if err != nil {
		return adminapi.ChangedAccess{}, info, err
	}
	response := adminapi.ChangedAccess{Revision: change.policy.Revision, Changes: change.changes, Notes: change.warnings}
	if r.DryRun {
		response.Tools = toolsOfGrants(change.resolver, change.policy, r.Grants)
	}
	if r.DryRun || len(change.changes) == 0 {
		return response, info, nil
	}

	receipt, info, err := c.Write(ctx, r.WriteOptions, r, &change.command)
	if err != nil {
		return adminapi.ChangedAccess{}, info, h.explainRejection(ctx, c, r, len(change.changes), err)
	}
	for _, user := range change.cleared {
		_, info, err = c.Propose(ctx, adminapi.WriteOptions{}, nil, &fsm.ClearDeactivation{User: user})
		if err != nil {
			return adminapi.ChangedAccess{}, info, err
		}
	}
	if info.Replayed {
		return replayedResponse(receipt), info, nil
	}
	response.Revision = receipt.Revision
	response.Time = receipt.Time
	c.AwaitIndex(ctx, info.Index)
	c.AwaitRules(ctx, info.Index)
	return response, info, nil
}

// explainRejection returns the error for a change of count rules whose proposal failed with err.
func (h *Handlers) explainRejection(ctx context.Context, c *operation.Call, r *adminapi.ChangeAccessRequest, count int, err error) error {
	switch {
	case fault.Of(err) == fault.TooLarge:
		return fault.New(fault.TooLarge, "cannot change %d rules in one request: %v", count, err).
			WithHint("nothing was changed; apply the file in steps that each add, change or remove at most half as many rules: unchanged rules do not count, so keep them in the file")
	case fault.Of(err) == fault.Precondition && r.IfMatch != 0:
		// A new proposedChange lists the rules that have changed since that revision.
		_, _, changed := h.newProposedChange(ctx, c, r)
		return cmp.Or(changed, err)
	}
	return err
}

// replayedResponse returns the response to a replayed request.
func replayedResponse(r adminapi.Receipt) adminapi.ChangedAccess {
	return adminapi.ChangedAccess{
		Revision: r.Revision, Time: r.Time, Changes: []adminapi.ChangedRule{},
		Notes: []string{"this change was already applied by a request with the same Idempotency-Key"},
	}
}
