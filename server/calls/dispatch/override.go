package dispatch

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// fixed returns the arguments that the gateway sets in the request of t.
func (t *Target) fixed() catalog.FixedArguments {
	if t.tool == nil {
		return nil
	}
	return t.tool.Effective.Fixed
}

// Overrides returns the overrides of an upstream, for a tool that does not come from the catalog. The catalog
// can lack an upstream that was just added or enabled, so they come from its record.
func (d *Dispatcher) Overrides(server string) ([]record.ToolOverride, error) {
	u, err := d.lookup(server)
	if fault.Of(err) == fault.NotFound { // nothing can be sent
		return nil, nil
	}
	return u.Overrides, err
}

// unlistedHints returns the hints of t's tool, which the listing of its upstream lacks. It returns an error if
// the tool has a fixed argument, because nothing shows that the server would read it. listed can be nil.
func (d *Dispatcher) unlistedHints(t *Target, listed *catalog.Slice, absent func() error) (catalog.Hints, error) {
	rules, err := d.Overrides(t.server)
	tool := catalog.EffectiveTool(rules, t.item, nil)
	if err != nil || tool.Withheld == "" {
		return tool.Hints(), err
	}
	if o := outageOf(listed, t.kind, t.server, d.lookup); o.text != "" && VisibilityOf(d.access.Now(), &t.of.Request.Caller, "").Reaches(t.server) {
		return tool.Hints(), fault.New(fault.Unavailable, "cannot call the tool %.80q: upstream %s %s", t.item, t.server, o.text).WithDetail(callcause.Detail, o.Cause)
	}
	return tool.Hints(), exchange.Deny(exchange.DeniedHidden, absent())
}
