package upstreams

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// checkMovedCredentials rejects u if it would send a key of the stored upstream to a new origin, such
// as a mistyped host, without a confirmation. Accounts have their own rule; see checkAccounts.
func checkMovedCredentials(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, u *record.Upstream) error {
	plan := objects.PlanOf(c)
	if o.MoveCredentials || u.Credential+u.HeaderCredential+u.SecretRef == "" || u.Alias == "" || plan != nil && plan.Spec.Force {
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := operation.Optional(view.Upstream(0, u.Alias))
	origin := u.NewOrigin(&old)
	if err != nil || origin == "" {
		return err
	}
	moves := func(flag, name string) error {
		e := fault.New(fault.Invalid, "cannot send the stored key %s of %s to %s", name, u.Alias, origin)
		if plan != nil && plan.Reverts != "" {
			return e.WithHint("if the key is meant for that origin, add --force")
		}
		if plan != nil {
			return e.WithHint("if the key is meant for that origin, give its value in the files, add --force, or first run: mcpraft upstreams set %s --url URL --%s %s --force", u.Alias, flag, name)
		}
		return e.WithHint("give the key again, or confirm with the header %s: true; or run: mcpraft upstreams set %s --url URL --%s %s", adminapi.HeaderMoveCredentials, u.Alias, flag, name)
	}
	if u.SecretRef != "" && u.SecretRef == old.SecretRef {
		return moves("secret", u.SecretRef)
	}
	for _, field := range []struct{ flag, name string }{{"credential", u.Credential}, {"header-credential", u.HeaderCredential}} {
		if field.name == "" || field.name != old.Credential && field.name != old.HeaderCredential || plan != nil && givesSecret(plan, field.name) {
			continue
		}
		stored, err := operation.Optional(view.Credential(0, field.name))
		if err != nil {
			return err
		}
		if !stored.HasConnections() {
			return moves(field.flag, field.name)
		}
	}
	return nil
}

// givesSecret reports whether the documents of p state the value of a credential. A dry run can lack
// the value itself.
func givesSecret(p *objects.Planner, credential string) bool {
	d := p.Declared[record.ObjectID{Kind: record.KindCredential, Name: credential}]
	return d != nil && !d.Value.(*adminapi.CredentialDocument).KeepSecret
}
