package roles

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// adoptToken makes the caller the only creator of a token. That ends restrictions which also bind full
// administrators, so only a token from a node's configuration is allowed to do it.
func (h *Handlers) adoptToken(ctx context.Context, c *operation.Call, r *adminapi.AdoptTokenRequest) (none adminapi.Receipt, info adminapi.Info, err error) {
	if _, _, err := c.Rules(ctx, adminapi.ReadOptions{}); err != nil { // loads the latest blocks
		return none, info, err
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return none, info, err
	}
	shown := adminapi.Token{Name: r.Name}
	old, err := view.Token(0, r.Name)
	err = cmp.Or(err, h.markDisabled(c, view, &shown))
	view.Close()
	t := old
	if err == nil {
		t.Creators, err = h.creators(ctx, c)
	}
	switch {
	case err != nil:
	case c.Caller.Token != "" || len(c.Caller.Creators) > 0 || !slices.Contains(h.Names.Standing, c.Caller.Principal):
		err = fault.New(fault.Forbidden, "permission denied: only the bootstrap token can adopt a token").
			WithStep(fault.StepReplaceToken).
			WithHint("set MCPRAFT_TOKEN_FILE to the file that auth.bootstrap_token_file names, and run the command again")
	case shown.Disabled != "":
		err = fault.New(fault.Conflict, "cannot adopt token %s: it is disabled (%s), and a user who is denied may know its secret", t.Name, shown.Disabled).
			WithHint("replace the secret with: mcpraft token rotate %s", t.Name)
	case t.IsDelegated() != old.IsDelegated(), // its access to connected accounts would change
		!auth.Reserved(t.Principal.Issuer) && !slices.ContainsFunc(old.Creators, fsm.PassesRestrictions):
		err = fault.New(fault.Conflict, "cannot adopt token %s: it would retain the restrictions of its user %s", t.Name, t.Principal).
			WithHint("for a service, create a token without --for; if the user's groups are unknown, the user must authenticate once")
	case t.Declared && slices.ContainsFunc(old.Creators, func(p record.Principal) bool { return !auth.Reserved(p.Issuer) && p != t.Principal }):
		err = fault.New(fault.Conflict, "cannot adopt token %s: a document declares its hash, and the people who applied a hash remain its creators", t.Name).
			WithHint("declare a second token (mcpraft token create NAME --offline), apply it with the bootstrap token, and remove this token after the service has switched")
	}
	if err != nil {
		return none, info, err
	}
	revision := cmp.Or(r.IfMatch, t.Revision)
	if _, err := h.assignHolder(ctx, c, &t, holderOptions{revision: revision}); err != nil {
		return none, info, err
	}
	receipt, info, err := c.Write(ctx, r.WriteOptions, r, &fsm.PutToken{Token: t, IfRevision: revision})
	if err == nil {
		c.AwaitIndex(ctx, info.Index)
	}
	return receipt, info, err
}
