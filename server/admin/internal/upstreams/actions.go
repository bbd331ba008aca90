package upstreams

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// restartUpstream increments the upstream's restart count. Each node restarts the upstream when it
// applies the change, so a node that is unavailable cannot miss the request.
func restartUpstream(ctx context.Context, c *operation.Call, r *adminapi.RestartUpstreamRequest) (adminapi.Receipt, adminapi.Info, error) {
	u, err := enabledUpstream(ctx, c, "restart", r.Alias)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	u.RestartRequests++
	return c.Write(ctx, r.WriteOptions, r, &fsm.PutUpstream{Upstream: u, IfRevision: cmp.Or(r.IfMatch, u.Revision)})
}

func (h *Handlers) refreshUpstream(ctx context.Context, c *operation.Call, r *adminapi.RefreshUpstreamRequest) (adminapi.Catalogue, adminapi.Info, error) {
	var none adminapi.Catalogue
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return none, adminapi.Info{}, err
	}
	if _, err := enabledUpstream(ctx, c, "refresh", r.Alias); err != nil {
		return none, adminapi.Info{}, err
	}
	failure, err := h.Nodes.Refresh(ctx, r.Alias)
	if err != nil {
		return none, adminapi.Info{}, err
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return none, info, err
	}
	defer view.Close()
	snapshot, err := h.Names.Catalog.Current(ctx)
	if err != nil {
		return none, info, err
	}
	listed, err := catalogOf(view, snapshot, r.Alias)
	listed = cmp.Or(listed, &none)
	listed.Error = cmp.Or(failure, listed.Error)
	return *listed, info, err
}

// enabledUpstream returns the latest record of an upstream, or an error if it is disabled.
func enabledUpstream(ctx context.Context, c *operation.Call, action, alias string) (record.Upstream, error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return record.Upstream{}, err
	}
	defer view.Close()
	u, err := view.Upstream(0, alias)
	switch {
	case fault.Of(err) == fault.NotFound:
		err = fault.As(err).WithHint("to list the upstreams, run: mcpraft upstreams ls")
	case err == nil && u.Transport == record.TransportClient:
		err = fault.New(fault.Conflict, "cannot %s upstream %s: it runs in its clients", action, alias).
			WithHint("restart the server in the client, or restart the client")
	case err == nil && u.Disabled:
		err = fault.New(fault.Conflict, "cannot %s upstream %s: it is disabled", action, alias).
			WithHint("to start it, run: mcpraft upstreams enable %s", alias)
	}
	return u, err
}
