package upstreams

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/ownsecret"
)

// withOwnRemoval replaces the removal of the kind k of upstreams with one that can include their credentials.
func (h *Handlers) withOwnRemoval(k *objects.Kind) *objects.Kind {
	k.Routes = slices.DeleteFunc(k.Routes, func(rt *operation.Route) bool { return rt.Op.Op == adminapi.OpRemoveUpstream })
	k.Routes = append(k.Routes, operation.On(adminapi.OpRemoveUpstream, h.removeUpstream).Guarded(objects.Guard(h.Names, guardRemoveUpstream)))
	k.Remove = func(p *objects.Planner, old *objects.Stored) error {
		return p.Run(adminapi.OpRemoveUpstream, &adminapi.RemoveUpstreamRequest{WriteOptions: old.IfMatch(), Alias: old.Name})
	}
	return k
}

func (h *Handlers) removeUpstream(ctx context.Context, c *operation.Call, r *adminapi.RemoveUpstreamRequest) (adminapi.Receipt, adminapi.Info, error) {
	if !r.Credentials {
		return c.WriteUnversioned(ctx, r.WriteOptions, r, &fsm.RemoveUpstream{Alias: r.Alias, IfRevision: r.IfMatch})
	}
	outcome, info, err := h.transact(ctx, c, r.WriteOptions, r, func(p *objects.Planner) error { return planRemoval(p, r) })
	if err != nil {
		return adminapi.Receipt{}, info, err
	}
	return operation.ReceiptOf(outcome), info, nil
}

// planRemoval removes an upstream and its own credentials.
func planRemoval(p *objects.Planner, r *adminapi.RemoveUpstreamRequest) error {
	old, err := operation.Optional(p.View.Upstream(0, r.Alias))
	if err != nil {
		return err
	}
	step := &adminapi.RemoveUpstreamRequest{Alias: r.Alias}
	step.IfMatch = cmp.Or(r.IfMatch, old.Revision) // another revision can have other credentials
	step.Override = r.Override
	if err := p.Run(adminapi.OpRemoveUpstream, step); err != nil {
		return err
	}
	unused, err := unusedOwnCredentials(p, &old)
	if err != nil {
		return err
	}
	for _, name := range unused {
		if _, err := removeOwnCredential(p, name); err != nil {
			return err
		}
	}
	return nil
}

// unusedOwnCredentials returns the own credentials of old that nothing uses after the steps so far. It omits those
// that files declare, because the next apply needs them.
func unusedOwnCredentials(p *objects.Planner, old *record.Upstream) (unused []string, err error) {
	for _, id := range old.References() {
		if !ownsecret.IsAny(old.Alias, id.Name) {
			continue
		}
		users, err := p.View.Referrers(id)
		if err != nil {
			return nil, err
		}
		owned, err := p.View.Ownership(0, id)
		if err != nil {
			return nil, err
		}
		if len(users) == 0 && owned.Owner == "" {
			unused = append(unused, id.Name)
		}
	}
	return unused, nil
}

// removeOwnCredential removes a credential if it exists. It returns false if the caller is not allowed to.
func removeOwnCredential(p *objects.Planner, name string) (bool, error) {
	credentials, err := objects.KindNamed(p.Kinds, record.KindCredential)
	if err != nil {
		return false, err
	}
	stored, err := credentials.Get(p.View, name)
	if err != nil || stored == nil {
		return err == nil, err
	}
	err = credentials.Remove(p, stored)
	if fault.Of(err) == fault.Forbidden {
		return false, nil
	}
	return err == nil, err
}
