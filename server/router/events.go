package router

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/session"
)

// The keys of _meta by which the aggregate tells more of resources than the
// protocol does.
const (
	metaEvents = "io.github.mcpraft/events" // in a subscription: which events are wanted
	metaEvent  = "io.github.mcpraft/event"  // in notifications/resources/updated: which it was
	metaBegun  = "io.github.mcpraft/begun"  // there: nobody told of it, the server hears of the subscription only now
)

// eventNames are the events as clients write them.
var eventNames = []struct {
	name  string
	event record.Events
}{{"create", record.EventCreate}, {"update", record.EventUpdate}, {"delete", record.EventDelete}}

func eventName(e record.Events) string {
	for _, n := range eventNames {
		if e == n.event {
			return n.name
		}
	}
	return ""
}

// eventsOf are the events that a subscription asks for, in its params or in their
// _meta; ok is false if it says nothing of them.
func eventsOf(params []byte) (events record.Events, ok bool, e *mcp.Error) {
	list := mcp.Field(params, "events")
	if list == nil {
		list = mcp.Meta(params, metaEvents)
	}
	if list == nil {
		return 0, false, nil
	}
	for element := range strictjson.Elements(list) {
		name, _ := mcp.Text(element)
		i := slices.IndexFunc(eventNames, func(n struct {
			name  string
			event record.Events
		},
		) bool {
			return n.name == name
		})
		if i < 0 {
			return 0, true, mcp.InvalidParams("events has %s, which is not create, update or delete", element)
		}
		events |= eventNames[i].event
	}
	if events == 0 {
		return 0, true, mcp.InvalidParams("events is not a list of create, update or delete")
	}
	return events, true, nil
}

// An interest is a subscription of a client to a resource, and to what is below it.
type interest struct {
	server string // whose resource it is
	uri    string // in the server's own name
	public string // in the client's
	events record.Events
}

// interestsOf are the subscriptions of a session, whose client speaks the catalogue's names
// at the aggregate.
func interestsOf(l *session.Live, joined bool) []interest {
	var list []interest
	for _, s := range l.Subscriptions() {
		i := interest{s.Upstream, s.URI, s.URI, s.Events}
		if joined {
			i.public = catalog.WrapURI(s.Upstream, s.URI)
		}
		list = append(list, i)
	}
	return list
}

// happened finds what was created and deleted between two catalogues of what i is
// about, and tells it by the server's own name of the resource.
func (i *interest) happened(before, now *catalog.View, tell func(uri string, e record.Events)) {
	if i.events&(record.EventCreate|record.EventDelete) == 0 || before == now {
		return
	}
	then, there := i.listed(before), i.listed(now)
	for uri := range there {
		if !then[uri] && i.events&record.EventCreate != 0 {
			tell(uri, record.EventCreate)
		}
	}
	for uri := range then {
		if !there[uri] && i.events&record.EventDelete != 0 {
			tell(uri, record.EventDelete)
		}
	}
}

// mayHave is the event that i is told of after a gap, 0 if there is none. An update
// has the client look again, whatever it was. Who wants none is told what stands in
// the catalogue now: created if something is listed, deleted if nothing is.
func (i *interest) mayHave(now *catalog.View) record.Events {
	switch {
	case i.events&record.EventUpdate != 0:
		return record.EventUpdate
	case len(i.listed(now)) > 0:
		return i.events & record.EventCreate
	default:
		return i.events & record.EventDelete
	}
}

// listed are the resources of a catalogue that i is about, by the server's own names.
func (i *interest) listed(v *catalog.View) map[string]bool {
	found := make(map[string]bool)
	items := v.Items(catalog.Resource)
	at, _ := slices.BinarySearchFunc(items, i.public, func(item *catalog.Item, public string) int { return strings.Compare(item.Public, public) })
	for _, item := range items[at:] {
		if !strings.HasPrefix(item.Public, i.public) {
			break
		}
		if item.Alias == i.server && isBelow(i.uri, item.Name) {
			found[item.Name] = true
		}
	}
	return found
}

// isBelow reports whether uri is the resource, or a part of it.
func isBelow(resource, uri string) bool {
	rest, ok := strings.CutPrefix(uri, resource)
	return ok && (rest == "" || strings.HasSuffix(resource, "/") || strings.ContainsRune("/?#", rune(rest[0])))
}
