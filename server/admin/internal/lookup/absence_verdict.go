package lookup

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// Absence returns why no client can see or use an item of an upstream that has a listing or runs in its
// clients, or the zero Verdict.
func Absence(snapshot *catalog.Snapshot, on record.Pattern) adminapi.Verdict {
	return verdictOf(snapshot, on, snapshot.Absence(on, unknownUpstream))
}

// Absence is like the function Absence, for an item of any upstream.
func (n *Resolver) Absence(on record.Pattern) (adminapi.Verdict, error) {
	var err error
	absence := n.Snapshot.Absence(on, n.upstreamLookup(&err))
	return verdictOf(n.Snapshot, on, absence), err
}

// Outage returns why an upstream that has no listing offers nothing, or the zero Verdict.
func (n *Resolver) Outage(alias string) (adminapi.Verdict, error) {
	if _, listed := n.Snapshot.All.Slice(alias); listed {
		return adminapi.Verdict{}, nil
	}
	var err error
	outage := catalog.OutageOf(nil, record.PatternServer, alias, n.upstreamLookup(&err))
	return verdictOf(n.Snapshot, record.Pattern{Server: alias}, catalog.Absence{Reason: outage}), err
}

// upstreamLookup returns a lookup of the upstreams in n.Servers. It stores the error of a read in failed.
func (n *Resolver) upstreamLookup(failed *error) catalog.UpstreamLookup {
	return func(alias string) (u record.Upstream, err error) {
		if !n.Servers[alias] || slices.Contains(n.Virtuals, alias) {
			return unknownUpstream(alias)
		}
		*failed = n.Read(func(view *fsm.View) error {
			u, err = view.Upstream(0, alias)
			return err
		})
		return u, *failed
	}
}

func unknownUpstream(alias string) (record.Upstream, error) {
	return record.Upstream{}, fault.New(fault.NotFound, "upstream %q not found", alias)
}

// verdictOf words an absence for an administrator. An upstream that runs in its clients is no obstacle.
func verdictOf(snapshot *catalog.Snapshot, on record.Pattern, a catalog.Absence) adminapi.Verdict {
	upstream := "upstream " + on.Server
	show := "mcpraft upstreams show " + on.Server
	review := "mcpraft tools review " + on.Server
	withheld := func(why, next string) adminapi.Verdict {
		return adminapi.Verdict{State: adminapi.ToolWithheld, Why: why, Next: next}
	}
	switch a.Reason {
	case catalog.UpstreamDisabled:
		return adminapi.Verdict{State: adminapi.ToolDisabled, Why: upstream + " is disabled", Next: "mcpraft upstreams enable " + on.Server}
	case catalog.NotListedYet:
		return withheld(upstream+" has not been listed yet", show)
	case catalog.ListingFailed:
		return withheld(upstream+" could not be listed", show)
	case catalog.Quarantined:
		return withheld("its definition is quarantined: "+a.Detail, show)
	case catalog.NotInListing:
		return withheld(upstream+" does not list it", "mcpraft upstreams refresh "+on.Server)
	case catalog.HiddenByRule:
		return hiddenVerdict(snapshot, on, a.Rule)
	case catalog.WithheldByOverride:
		return withheld("an override withholds it: "+a.Detail, "mcpraft tools override")
	case catalog.Incompatible:
		why := "model providers reject its schema, and " + upstream + " has withhold_incompatible"
		return withheld(why, "mcpraft upstreams set "+on.Server+" --unset withhold-incompatible")
	case catalog.Rejected:
		return adminapi.Verdict{State: adminapi.ToolRejected, Why: "its definition was rejected", Next: review}
	case catalog.AwaitsApproval:
		return adminapi.Verdict{State: adminapi.ToolHeld, Why: "it is held until its definition is approved", Next: review}
	}
	return adminapi.Verdict{}
}

func hiddenVerdict(snapshot *catalog.Snapshot, on record.Pattern, rule *record.HidingRule) adminapi.Verdict {
	if rule.By == record.RestoreActor {
		return adminapi.Verdict{State: adminapi.ToolHidden, Why: rule.Conflict()}
	}
	name := cmp.Or(snapshot.ListedName(on.Server, on.Name), on.String())
	return adminapi.Verdict{
		State: adminapi.ToolHidden,
		Why:   fmt.Sprintf("it is hidden from all clients: %s hid %s", rule.By, rule.Of),
		Next:  "mcpraft tools unhide " + shell.Operands(name),
	}
}
