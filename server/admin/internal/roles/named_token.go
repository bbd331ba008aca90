package roles

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// This file decides which grants a token of a named user receives.

// grantOptions describes the write of a token to tieToGrants.
type grantOptions struct {
	revision  uint64 // that the write requires of the stored token; 0 for a new token
	forUser   bool   // the request names the token's user
	newSecret bool
	handOver  bool
}

// tieToGrants sets t.Grants in an authorized token. If t gives a name to its next user, tieToGrants removes the
// grants of the earlier user. The first result is a warning, or "".
func tieToGrants(ctx context.Context, c *operation.Call, t *record.Token, o grantOptions) (string, error) {
	t.Grants = record.GrantsUnchecked
	if t.Principal.Issuer != record.TokenIssuer || !fsm.PassesRestrictions(t.Principal) {
		return "", nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return "", err
	}
	defer view.Close()
	old, err := operation.Optional(view.Token(0, t.Name))
	if err != nil {
		return "", err
	}
	if old.Revision != o.revision {
		// The write fails.
		return "", nil
	}
	sameUser := old.Principal == t.Principal
	if sameUser && !o.newSecret {
		t.Grants = old.Grants
		return "", nil
	}
	wasNamed := sameUser && fsm.IsNamedToken(&old)
	isNamed := o.forUser || wasNamed
	if !isNamed || view.Meta().ClusterVersion < fsm.NamedUsersSince {
		return "", nil
	}

	t.Grants, err = grantsOfSecret(c, view, t)
	if err != nil {
		return "", err
	}
	if !o.newSecret && old.Grants != record.GrantsAdded { // its earlier issuer still knows the secret
		t.Grants = record.GrantsWithheld
	}
	grants, err := unexpiredGrants(c, view, t.Principal)
	if err != nil || len(grants) == 0 {
		return "", err
	}
	tokens, err := view.TokensOf(0, t.Principal)
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(tokens, func(other record.Token) bool { return fsm.IsNamedToken(&other) }) {
		return endEarlierUser(ctx, c, view, t, grants, o.handOver && c.IsAdmin())
	}
	if t.Grants == record.GrantsWithheld {
		return fmt.Sprintf("the grants of %s do not add to the token, because only an administrator or that user can issue such a secret", t.Principal), nil
	}
	return "", nil
}

// grantsOfSecret returns the Grants of a token whose secret the caller knows. Every later grant to the user
// would reach the caller too, so the caller must be a full administrator, or receive those grants already.
func grantsOfSecret(c *operation.Call, view *fsm.View, t *record.Token) (record.TokenGrants, error) {
	if c.Caller.Principal == t.Principal && c.Caller.ReceivesGrants {
		own, err := view.Token(0, c.Caller.Token)
		return own.Grants, err
	}
	if c.IsAdmin() {
		return record.GrantsAdded, nil
	}
	return record.GrantsWithheld, nil
}

func unexpiredGrants(c *operation.Call, view *fsm.View, user record.Principal) (list []record.Grant, err error) {
	isUnexpired := func(part record.Grant) bool { return !c.HasPassed(adminapi.TimeAt(part.Expires)) }
	for g, err := range view.GrantsTo(0, record.UserOf(user).String()) {
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(g.Parts(), isUnexpired) {
			list = append(list, g)
		}
	}
	return list, nil
}

// endEarlierUser handles the grants of a name that no token has, before t gives that name to its next user.
// That user receives a grant only if the request hands it over, or the same documents declare it.
func endEarlierUser(ctx context.Context, c *operation.Call, view *fsm.View, t *record.Token, grants []record.Grant, handOver bool) (string, error) {
	if handOver {
		return "", nil
	}
	plan := objects.PlanOf(c)
	var removed []fsm.GrantID
	var roles []string
	for _, g := range grants {
		id := record.ObjectID{Kind: record.KindGrant, Name: record.GrantName(g.Role, g.Subject)}
		if plan != nil && plan.Declared[id] != nil {
			continue
		}
		owned, err := view.Ownership(0, id)
		if err != nil {
			return "", err
		}
		// A plan changes only what its documents name, and a command does not override files.
		if plan != nil || owned.Owner != "" {
			return "", fault.New(fault.Conflict, "cannot create token %s: %s has no token, but has a grant of the role %s, which may be meant for another person", t.Name, t.Principal, g.Role).
				WithHint("to pass the grant on, add --hand-over (hand_over: true) as an administrator; otherwise, remove it from its file, or run: mcpraft auth revoke %s %s", g.Role, shell.Quote(g.Subject))
		}
		removed = append(removed, fsm.GrantID{Subject: g.Subject, Role: g.Role})
		roles = append(roles, g.Role)
	}
	if len(removed) == 0 {
		return "", nil
	}
	rules, err := view.Access(0)
	if err != nil {
		return "", err
	}
	_, info, err := c.Propose(ctx, adminapi.WriteOptions{}, nil, &fsm.ChangeAccess{IfRevision: rules.Revision, RemoveGrants: removed})
	if err != nil {
		return "", err
	}
	c.AwaitRules(ctx, info.Index)
	return fmt.Sprintf("%s had no token, so the grants of the earlier user with that name were removed (roles: %s)", t.Principal, strings.Join(roles, ", ")), nil
}
