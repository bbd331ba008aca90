package sessions

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/approval"
)

// MayConfirm reports whether the call could be a user's confirmation of their own tool call, which
// needs no role. It excludes API tokens, because a model can hold the same token that made the call.
func MayConfirm(c *operation.Call) bool {
	op := c.Route.Op.Op
	return (op == adminapi.OpApproval || op == adminapi.OpDecideApproval) && c.Caller.Method == auth.MethodJWT
}

// Confirms reports whether a is the caller's own request, and asks for the caller's confirmation.
func Confirms(c *operation.Call, a *record.Approval) bool {
	return MayConfirm(c) && a.Self && approval.IsOwn(&c.Caller, a)
}

// ownerConfirms reports whether the caller is a laptop's owner, whose consent to found counts as the requester's
// confirmation. The owner's clients act for the owner, but under names of their own. Only the bootstrap token
// qualifies, and only for tokens that it has created without a user of an identity provider. If found also
// needs an approver, the owner's first decision counts as that of an approver, as on any other node.
func (h *Handlers) ownerConfirms(c *operation.Call, view *fsm.View, found *record.Approval) bool {
	owner, requester := c.Caller.Principal, found.Requester
	_, unconfirmed := found.Missing()
	isOwner := h.Laptop && c.Caller.Method == auth.MethodToken && c.Caller.Token == "" && slices.Contains(h.Names.Standing, owner)
	isOwnClient := requester.Principal.Issuer == record.TokenIssuer && slices.Equal(requester.Creators, []record.Principal{owner})
	if !isOwner || !isOwnClient || !unconfirmed || fsm.AwaitsConsent(found, approval.PartyOf(&c.Caller)) {
		return false
	}
	for m, err := range view.Members() {
		if err != nil || m.Node != h.Node { // a cluster is not one user's
			return false
		}
	}
	return true
}

func approvals(ctx context.Context, c *operation.Call, r *adminapi.ApprovalsRequest) (none adminapi.Page[adminapi.Approval], info adminapi.Info, err error) {
	var state record.ApprovalState
	var behind record.ApprovalID
	if r.State != "" {
		if state, err = record.ParseApprovalState(r.State); err != nil {
			return none, info, err
		}
	}
	if r.After != "" {
		if behind, err = record.ParseApprovalID(r.After); err != nil {
			return none, info, operation.WithField("after", err)
		}
	}
	return operation.List(ctx, c, r.ReadOptions, r.Limit, func(view *fsm.View) iter.Seq2[record.Approval, error] {
		return ApprovalsIn(view, c.Now(), state, behind)
	},
		operation.Listing[record.Approval, adminapi.Approval]{
			Size: func(a *record.Approval) int {
				return 2048*(1+len(a.Decisions)) + 2*len(a.Tool) + len(strings.Join(a.Guardrails, `","`))
			},
			Show: adminapi.ApprovalOf,
			On:   (*record.Approval).Resource,
			Key:  func(a *record.Approval) string { return a.ID.String() },
		})
}

// ApprovalsIn lists the approvals whose current state is state, or all approvals if state is 0.
func ApprovalsIn(view *fsm.View, now time.Time, state record.ApprovalState, behind record.ApprovalID) iter.Seq2[record.Approval, error] {
	stored := view.Approvals(0, behind)
	if state.Active() {
		stored = view.ApprovalsIn(0, state, behind)
	}
	return func(yield func(record.Approval, error) bool) {
		for a, err := range stored {
			a.State = a.StateAt(view.Meta().Timeline, approval.TimeIn(view, now))
			if (err != nil || state == 0 || a.State == state) && !yield(a, err) {
				return
			}
		}
	}
}

// approvalFor returns the approval with the given ID if the caller is allowed the operation on it. A
// caller who is not allowed cannot tell whether it exists.
func approvalFor(c *operation.Call, view *fsm.View, text string) (record.Approval, error) {
	id, err := record.ParseApprovalID(text)
	if err != nil {
		return record.Approval{}, err
	}
	found, err := view.Approval(0, id)
	switch {
	case err != nil && fault.Of(err) != fault.NotFound:
		return found, err
	case err == nil && (c.CanSee(found.Resource()) || Confirms(c, &found)):
		found.State = found.StateAt(view.Meta().Timeline, approval.TimeIn(view, c.Now()))
		return found, nil
	case c.Role == "": // admitted only by MayConfirm
		return record.Approval{}, c.CheckAllowed(c.Route.Op.Name, c.Route.Resources)
	default:
		return record.Approval{}, fault.New(fault.NotFound, "approval %v not found", id).WithHint("to see the approvals for your tools, run: mcpraft approvals ls --all")
	}
}

func (h *Handlers) approval(ctx context.Context, c *operation.Call, r *adminapi.ApprovalRequest) (shown adminapi.Approval, info adminapi.Info, err error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return shown, info, err
	}
	defer view.Close()
	found, err := approvalFor(c, view, r.ID)
	if err != nil {
		return shown, info, err
	}
	arguments, err := h.Approvals.Arguments(view, found.ID)
	shown = adminapi.ApprovalOf(&found)
	shown.Arguments, shown.Choices = string(arguments), h.choices(c, view, &found)
	return shown, info, err
}

// choices returns the decisions on found that decideApproval would accept from the caller.
func (h *Handlers) choices(c *operation.Call, view *fsm.View, found *record.Approval) []string {
	switch {
	case !found.State.Active(), !Confirms(c, found) && !c.AllowedAny(found.Resource(), adminapi.OpDecideApproval):
		return nil
	case found.State == record.ApprovalPending && (fsm.AwaitsConsent(found, approval.PartyOf(&c.Caller)) || h.ownerConfirms(c, view, found)):
		return []string{adminapi.DecisionAllow, adminapi.DecisionDeny}
	}
	return []string{adminapi.DecisionDeny}
}

func (h *Handlers) decideApproval(ctx context.Context, c *operation.Call, r *adminapi.DecideApprovalRequest) (shown adminapi.Approval, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, false, "send the binding of the approval instead"); err != nil {
		return shown, info, err
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return shown, info, err
	}
	found, err := approvalFor(c, view, r.ID)
	asOwner := err == nil && r.Decision == adminapi.DecisionAllow && h.ownerConfirms(c, view, &found)
	if view.Close(); err != nil {
		return shown, info, err
	}
	if r.Decision != adminapi.DecisionAllow && r.Decision != adminapi.DecisionDeny {
		return shown, info, fault.InvalidValue("decision", "%.40q: must be allow or deny", r.Decision)
	}
	command := &fsm.DecideApproval{ID: found.ID, Binding: found.Binding, Decision: record.Decision{By: approval.PartyOf(&c.Caller), Allow: r.Decision == adminapi.DecisionAllow, Reason: r.Reason}}
	if len(r.Reason) <= record.MaxReason { // the audit log cannot be changed later; a longer reason is rejected
		masked := h.Guardrails.MaskComment(r.Reason)
		if asOwner { // the audit event names the owner as the actor
			command.Decision.By, masked = found.Requester, strings.TrimSuffix("confirmed by the laptop's owner: "+masked, ": ")
		}
		command.Decision.Reason = safetext.Truncate(masked, record.MaxReason, "")
	}
	if r.Binding != "" {
		if command.Binding, err = record.ParseID(r.Binding); err != nil {
			return shown, info, operation.WithField("binding", err)
		}
	}
	if _, info, err = c.Propose(ctx, r.WriteOptions, r, command); err != nil {
		if fault.Of(err) == fault.Precondition {
			err = fault.As(err).WithHint("to see its current state, run: mcpraft approvals show %v", found.ID)
		}
		return shown, info, err
	}
	info.Revision = 0
	if decided, err := h.Approvals.Decided(ctx, found.ID); err == nil { // the decision is stored either way
		found = decided
	}
	return adminapi.ApprovalOf(&found), info, nil
}
