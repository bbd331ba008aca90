package dispatch

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// filterSkill replaces the response to skills/get with an error if a list would omit its entry. The
// entry can be newer than the catalog, or have another URI than the one that was authorized.
func (d *Dispatcher) filterSkill(ctx context.Context, t *Target, answer *mcp.Message) (*mcp.Message, error) {
	entry := mcp.Field(answer.Result(), "skill")
	if entry == nil {
		return answer, nil
	}
	ticket, err := d.gate.Enter(ctx) // the configuration may have been switched during the call
	if err != nil {
		return nil, err
	}
	uri, _ := mcp.Text(mcp.Field(entry, "uri"))
	var denial exchange.Denial
	switch {
	case d.hides(record.PatternResource, t.server, uri, entry) || !catalog.Legible(entry):
		denial = exchange.DeniedHidden
	case !VisibilityOf(d.access.Now(), &t.of.Request.Caller, t.via).Reads(t.server, uri):
		denial = exchange.DeniedRole
	default:
		return answer, ticket.Check()
	}
	requested, _ := mcp.Text(mcp.Field(t.of.Params(), "uri"))
	t.of.Outcome = exchange.OutcomeOf(nil, exchange.Deny(denial, noSkill(requested)))
	return mcp.Failed(answer.ID(), noSkill(requested).Traced(t.of.Request.ID)), nil
}

// noSkill returns the error for an unknown skill.
func noSkill(uri string) *mcp.Error {
	return mcp.InvalidParams("skill %q not found; use the URI that skills/list returns", uri)
}
