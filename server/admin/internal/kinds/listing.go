package kinds

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/listings"
)

// checkListing rejects a listing that conflicts with the stored listings. It accepts all other specs.
func (h *Handlers) checkListing(ctx context.Context, c *operation.Call, name string, spec record.Spec) error {
	l, ok := spec.(*record.Listing)
	if !ok || objects.PlanOf(c) != nil {
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	if err := listings.CheckVersion(view, name, l); err != nil {
		return err
	}
	return listings.CheckNames(view, h.RegistryNamespace, map[string]*record.Listing{name: l})
}

// listingWarnings reports a listing of a server that does not exist or has no URL, if the caller could see the server.
func listingWarnings(c *operation.Call, view *fsm.View, spec record.Spec) []string {
	l, ok := spec.(*record.Listing)
	if !ok || len(l.References()) == 0 || !c.CanSeeServer(l.Server) {
		return nil
	}
	if lookup.RunsInClients(view, l.Server) {
		return []string{"server " + l.Server + " runs in its clients and has no URL, so the portal and the Registry API omit this listing"}
	}
	_, noUpstream := view.Upstream(0, l.Server)
	_, noVirtual := view.Virtual(0, l.Server)
	if fault.Of(noUpstream) != fault.NotFound || fault.Of(noVirtual) != fault.NotFound {
		return nil
	}
	return []string{"server " + l.Server + " does not exist; to see the servers, run: mcpraft upstreams ls"}
}
