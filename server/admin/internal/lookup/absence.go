package lookup

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// Absence returns why no client can see or use an item, or the zero Verdict. catalog.Snapshot.Hides decides,
// and Absence only names the reason.
func Absence(snapshot *catalog.Snapshot, on record.Pattern) adminapi.Verdict {
	server, review := on.Server, "mcpraft tools review "+on.Server
	s, listed := snapshot.All.Slice(server)
	if !snapshot.Hides(on.What, server, on.Name, nil) && (!listed || on.What != record.PatternTool || s.Tool(on.Name) != nil) {
		return adminapi.Verdict{}
	}
	if on.What != record.PatternTool {
		return adminapi.Verdict{State: adminapi.ToolHeld, Why: "it is held until its definition is approved", Next: review}
	}
	if rule := snapshot.Hidden(server, on.Name); rule != nil {
		why := fmt.Sprintf("it is hidden from all clients: %s hid %s", rule.By, rule.Of)
		if rule.By == record.RestoreActor {
			return adminapi.Verdict{State: adminapi.ToolHidden, Why: rule.Conflict()}
		}
		return adminapi.Verdict{State: adminapi.ToolHidden, Why: why, Next: "mcpraft tools unhide " + shell.Operands(cmp.Or(snapshot.ListedName(server, on.Name), on.String()))}
	}
	invalid := slices.IndexFunc(s.Quarantined, func(q record.Quarantined) bool { return q.Kind == catalog.Tool && q.Name == on.Name })
	switch i := s.Tool(on.Name); {
	case i == nil && invalid >= 0:
		return adminapi.Verdict{State: adminapi.ToolWithheld, Why: "its definition is quarantined: " + s.Quarantined[invalid].Reason, Next: "mcpraft upstreams show " + server}
	case i == nil && s.Err != "":
		return adminapi.Verdict{State: adminapi.ToolWithheld, Why: "upstream " + server + " could not be listed", Next: "mcpraft upstreams show " + server}
	case i == nil:
		return adminapi.Verdict{State: adminapi.ToolWithheld, Why: "upstream " + server + " does not list it", Next: "mcpraft upstreams refresh " + server}
	case i.Effective.Withheld != "":
		return adminapi.Verdict{State: adminapi.ToolWithheld, Why: "an override withholds it: " + i.Effective.Withheld, Next: "mcpraft tools override"}
	case snapshot.Withheld(i):
		why := "model providers reject its schema, and upstream " + server + " has withhold_incompatible"
		return adminapi.Verdict{State: adminapi.ToolWithheld, Why: why, Next: "mcpraft upstreams set " + server + " --unset withhold-incompatible"}
	case !snapshot.AwaitsReview(i):
		return adminapi.Verdict{State: adminapi.ToolRejected, Why: "its definition was rejected", Next: review}
	}
	return adminapi.Verdict{State: adminapi.ToolHeld, Why: "it is held until its definition is approved", Next: review}
}

// Outage returns why an upstream that has no listing offers nothing, or the zero Verdict.
func (n *Resolver) Outage(alias string) (v adminapi.Verdict, err error) {
	if _, listed := n.Snapshot.All.Slice(alias); listed || !n.Servers[alias] || slices.Contains(n.Virtuals, alias) {
		return v, nil
	}
	err = n.Read(func(view *fsm.View) error {
		u, err := view.Upstream(0, alias)
		if u.Disabled {
			v = adminapi.Verdict{State: adminapi.ToolDisabled, Why: "upstream " + alias + " is disabled", Next: "mcpraft upstreams enable " + alias}
		} else if u.Transport != record.TransportClient {
			v = adminapi.Verdict{State: adminapi.ToolWithheld, Why: "upstream " + alias + " has not been listed yet", Next: "mcpraft upstreams show " + alias}
		}
		return err
	})
	return v, err
}
