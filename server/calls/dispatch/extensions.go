package dispatch

import (
	"maps"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// An extension states where the gateway advertises an MCP extension, and how it governs the extension's requests.
type extension struct {
	id    string
	alias string // a member of capabilities that also declares it, or ""

	// single returns the settings to advertise at the endpoint of an upstream that declares settings. joined
	// returns the settings that an upstream contributes to an aggregate. A nil function or result hides the
	// extension.
	single func(d *Dispatcher, q *exchange.Request, settings []byte) []byte
	joined func(s *catalog.Slice, settings []byte) []byte

	// requests lists the methods that the dispatcher sends. It denies them in another case.
	requests map[string]shape

	// check, if not nil, can deny a message of shapeExtension that the client's roles allow.
	check func(d *Dispatcher, t *Target) error
}

// extensions lists every extension that the gateway knows. Any other extension is advertised unchanged at the
// endpoint of its upstream, where its methods have shapeExtension. An aggregate could not route them.
var extensions = []extension{
	{id: mcp.ExtensionTasks, alias: "tasks"}, // the router advertises and serves its own tasks
	{
		id: mcp.ExtensionUI, single: asDeclared,
		joined: func(_ *catalog.Slice, settings []byte) []byte { return settings },
	},
	{
		id: mcp.ExtensionSkills, single: asDeclared, joined: joinedSkills,
		requests: map[string]shape{mcp.SkillsList: shapeControl, mcp.SkillsGet: shapeItem},
	},
	{id: mcp.ExtensionFiles, single: func(_ *Dispatcher, _ *exchange.Request, settings []byte) []byte {
		return mcp.WithoutTransfers(settings)
	}},
	{
		id: mcp.ExtensionEvents, alias: "events", single: (*Dispatcher).eventSettings, check: (*Dispatcher).checkDelivery,
		requests: map[string]shape{
			mcp.EventsList: shapeExtension, mcp.EventsPoll: shapeExtension, mcp.EventsStream: shapeExtension,
			mcp.EventsSubscribe: shapeExtension, mcp.EventsUnsubscribe: shapeExtension,
		},
	},
}

func withExtensionRequests(shapes map[string]shape) map[string]shape {
	for _, x := range extensions {
		maps.Copy(shapes, x.requests)
	}
	return shapes
}

func asDeclared(_ *Dispatcher, _ *exchange.Request, settings []byte) []byte { return settings }

// joinedSkills omits the optional directoryRead, which an aggregate cannot route.
func joinedSkills(s *catalog.Slice, _ []byte) []byte {
	if !s.ServesSkills() {
		return nil
	}
	return []byte("{}")
}

// Advertise returns an upstream's result of initialize or server/discover with only the extensions that work
// for the sender of q, at the endpoint of that upstream.
func (d *Dispatcher) Advertise(q *exchange.Request, result []byte) []byte {
	return mcp.Rewrite(result, "capabilities", func(capabilities []byte) []byte {
		for _, x := range extensions {
			advertised := func(settings []byte) []byte {
				if x.single == nil {
					return nil
				}
				return x.single(d, q, settings)
			}
			capabilities = mcp.Rewrite(capabilities, "extensions", func(all []byte) []byte { return mcp.Rewrite(all, x.id, advertised) })
			if x.alias != "" {
				capabilities = mcp.Rewrite(capabilities, x.alias, advertised)
			}
		}
		return capabilities
	})
}

// WithExtensions adds the extensions of an aggregate with the view v to its capabilities. Each has the settings
// of the first upstream that contributes it.
func WithExtensions(capabilities []byte, v *catalog.View) []byte {
	for s := range v.Slices() {
		declared := mcp.Field(s.Capabilities, "extensions")
		for _, x := range extensions {
			if x.joined == nil {
				continue
			}
			if settings := x.joined(s, mcp.Field(declared, x.id)); settings != nil && mcp.Field(capabilities, "extensions", x.id) == nil {
				capabilities = mcp.WithField(capabilities, settings, "extensions", x.id)
			}
		}
	}
	return capabilities
}

// checkExtension returns the first error from the checks of the extensions. Each check sees every message of
// shapeExtension, because a server can accept more methods than the table lists.
func (d *Dispatcher) checkExtension(t *Target) error {
	for _, x := range extensions {
		if x.check == nil {
			continue
		}
		if err := x.check(d, t); err != nil {
			return err
		}
	}
	return nil
}
