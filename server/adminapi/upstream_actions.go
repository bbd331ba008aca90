package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// RestartUpstreamRequest replaces the processes and connections of an upstream on every node, and
// lists the upstream again. The response does not wait for the restart. IfMatch is optional.
type RestartUpstreamRequest struct {
	WriteOptions
	Alias string `cbor:"10,keyasint" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
}

// RefreshUpstreamRequest lists an upstream again and waits for the result. If the upstream fails,
// the request succeeds and Catalogue.Error has the reason.
type RefreshUpstreamRequest struct {
	WriteOptions
	Alias string `cbor:"10,keyasint" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
}

func (r *RestartUpstreamRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
func (r *RefreshUpstreamRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
