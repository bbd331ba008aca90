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

// listingFields annotates the properties of a listing.
var listingFields = map[string]fieldInfo{
	"server":      {help: "The name of an upstream or a virtual server, or * for all of a user's tools."},
	"title":       {help: "The name that users see; the default is the name of the listing."},
	"description": {help: "What the server is for, in at most 100 characters; required with a server."},
	"contact":     {help: "The team to ask, such as Finance <finance@example.org>; only the portal shows it."},
	"request_url": {title: "Request URL", help: "The HTTPS page that Request access opens; the default is the contact."},
	"visible_to":  {help: "Users or groups, such as group:corp#sales; empty means all authenticated users."},
	"public":      {help: "Serve the entry to callers without a token, which includes editors."},
	"status":      {help: "A deleted listing appears only to mirrors.", enum: "active deprecated deleted", def: record.ListingActive},
	"document":    {help: "The content of a server.json file, instead of a server; it must not contain secrets."},
}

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
