package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// RestartUpstreamRequest replaces the processes and connections of an upstream on every node, and
// lists the upstream again. The response does not wait for the restart. IfMatch is optional.
type RestartUpstreamRequest struct {
	WriteOptions
	Alias string `cbor:"10,keyasint" path:"alias"`
}

// RefreshUpstreamRequest lists an upstream again and waits for the result. If the upstream fails,
// the request succeeds and Catalogue.Error has the reason.
type RefreshUpstreamRequest struct {
	WriteOptions
	Alias string `cbor:"10,keyasint" path:"alias"`
}

func (*RestartUpstreamRequest) op() Op { return OpRestartUpstream }
func (*RefreshUpstreamRequest) op() Op { return OpRefreshUpstream }

func (r *RestartUpstreamRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
func (r *RefreshUpstreamRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }

// RestartUpstream restarts the processes and connections of an upstream.
func (c *Client) RestartUpstream(ctx context.Context, r *RestartUpstreamRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// RefreshUpstream lists the tools, prompts and resources of an upstream again.
func (c *Client) RefreshUpstream(ctx context.Context, r *RefreshUpstreamRequest) (Catalogue, Info, error) {
	return call[Catalogue](ctx, c, r)
}
