package people

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) offboard(ctx context.Context, c *operation.Call, r *adminapi.OffboardRequest) (none adminapi.Offboarded, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return none, info, err
	}
	user, err := h.Names.Person(ctx, c, r.User)
	if err != nil {
		return none, info, err
	}
	held, info, err := h.readHoldings(ctx, c, user, h.allOtherIDs)
	if err != nil {
		return none, info, err
	}
	var known bool
	err = held.Read(func(view *fsm.View) error {
		known = held.isKnown(view)
		if warning := held.OtherClaimWarning(view, user); warning != "" {
			held.warn("%s", warning)
		}
		return nil
	})
	if err != nil {
		return none, info, err
	}
	if !known && !r.Force {
		unknown := lookup.ErrUnknownUser(r.User)
		return none, info, unknown.WithHint("%s; to offboard this ID anyway, add --force (force: true)", unknown.Hint)
	}

	// One command ends all access. It has the checks of a block.
	command, err := h.Roles.Offboarding(ctx, c, user, held.grants, &r.OffboardSpec)
	if err != nil {
		return none, info, err
	}
	held.report.DryRun = r.DryRun
	if r.DryRun {
		return held.report, info, nil
	}
	_, info, err = c.Propose(ctx, r.WriteOptions, r, command)
	if err != nil {
		return none, info, err
	}
	c.AwaitIndex(ctx, info.Index)
	c.AwaitRules(ctx, info.Index)
	held.report.Unfinished = h.cleanUp(ctx, c, user, h.allOtherIDs, &info)
	return held.report, info, nil
}

// allOtherIDs returns the IDs that a block of user also stops, and the spellings that a rule or a token names.
func (h *Handlers) allOtherIDs(view *fsm.View, user record.Principal) ([]record.Principal, error) {
	ids, err := h.Names.OtherIDs(view, user)
	if err != nil {
		return nil, err
	}
	return lookup.WithGrantedSpellings(view, user, ids)
}

// isKnown reports whether the cluster has any trace of the person. Otherwise the ID is probably mistyped.
func (held *holdings) isKnown(view *fsm.View) bool {
	if !held.isEmpty() || len(held.report.Managed) > 0 || held.user.Revoked != 0 {
		return true
	}
	wasSeen := func(u record.User) bool { return u.Known() || lookup.IsInDirectory(view, u.Principal) }
	return wasSeen(held.user) || slices.ContainsFunc(held.former, wasSeen)
}
