package dispatch

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// CheckWholeServer returns an error unless c can use every item of u with any arguments. It authorizes access to the
// server's data outside calls. It does not consider guardrails.
func CheckWholeServer(rules *access.Policy, lists *catalog.Snapshot, c *exchange.Caller, u *record.Upstream) error {
	denied := func(reason string) error {
		return fault.New(fault.Forbidden, "permission denied: you need access to all of %s, but %s", u.Alias, reason).
			WithHint("ask an administrator of this gateway")
	}
	if u.Disabled {
		return denied("it is disabled")
	}
	rights := rules.Of(c)
	for _, what := range []record.PatternKind{record.PatternTool, record.PatternPrompt, record.PatternResource} {
		everything := record.Pattern{What: what, Server: u.Alias, Prefix: true}
		if !rights.Predict(&access.Act{On: everything}).Allowed {
			return denied("your roles allow only some of its tools, prompts or resources, or have a condition")
		}
	}
	fixesArguments := func(o record.ToolOverride) bool { return len(o.Set) > 0 }
	if slices.ContainsFunc(u.Overrides, fixesArguments) {
		return denied("the gateway fixes arguments of its tools")
	}

	all, listed := lists.All.Slice(u.Alias)
	shown, _ := lists.Shown.Slice(u.Alias)
	if !listed || shown == nil {
		return fault.New(fault.Unavailable, "cannot check your access to %s: its tools are not known yet", u.Alias).
			WithHint("try again in a minute")
	}
	for _, kind := range []catalog.Kind{catalog.Tool, catalog.Prompt, catalog.Resource, catalog.Template} {
		if len(shown.Items(kind)) < len(all.Items(kind)) {
			return denied("the gateway hides or holds a part of it")
		}
	}
	return nil
}
