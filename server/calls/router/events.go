package router

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// Keys in _meta with which an aggregate extends resource subscriptions.
const (
	metaEvents     = "io.github.mcpraft/events" // in a subscription: the requested events
	metaEvent      = "io.github.mcpraft/event"  // in notifications/resources/updated: the event
	metaSubscribed = "io.github.mcpraft/begun"  // in a synthetic update: the upstream subscription has only now begun
)

// eventNames maps events to their wire names.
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

// eventsOf returns the events that a subscription requests in params or params._meta. It returns
// false if neither specifies events.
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
			return 0, true, mcp.InvalidParams("invalid event %s in events: must be create, update or delete", element)
		}
		events |= eventNames[i].event
	}
	if events == 0 {
		return 0, true, mcp.InvalidParams("invalid events: must be a list of create, update or delete")
	}
	return events, true, nil
}

// An interest is a client's subscription to a resource and its subresources.
type interest struct {
	server string // alias of the resource's upstream
	uri    string // as the upstream knows it
	public string // the URI as the client knows it
	events record.Events
}

// interestsOf returns a session's subscriptions. If joined is true, their public URIs are catalog
// URIs.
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

// forEachChange calls tell with the upstream URI of each resource matching i that was created or
// deleted between two views.
func (i *interest) forEachChange(before, now *catalog.View, tell func(uri string, e record.Events)) {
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

// eventAfterGap returns the event to send for i after a gap in the stream, or 0 for none. It
// prefers an update, which makes the client read the resource again. If the client did not request
// updates, it returns create if the catalog lists a matching resource, and delete otherwise.
func (i *interest) eventAfterGap(now *catalog.View) record.Events {
	switch {
	case i.events&record.EventUpdate != 0:
		return record.EventUpdate
	case len(i.listed(now)) > 0:
		return i.events & record.EventCreate
	default:
		return i.events & record.EventDelete
	}
}

// listed returns the upstream URIs of the resources in v that match i.
func (i *interest) listed(v *catalog.View) map[string]bool {
	found := make(map[string]bool)
	items := v.Items(catalog.Resource)
	s, _ := v.Slice(i.server)
	prefix := catalog.PublicURI(i.server, i.uri, s.ServesSkills()) // i.public can have the other form
	at, _ := slices.BinarySearchFunc(items, prefix, func(item *catalog.Item, public string) int { return strings.Compare(item.Public, public) })
	for _, item := range items[at:] {
		if !strings.HasPrefix(item.Public, prefix) {
			break
		}
		if item.Alias == i.server && isBelow(i.uri, item.Name) {
			found[item.Name] = true
		}
	}
	return found
}

// isBelow reports whether uri is resource or one of its subresources.
func isBelow(resource, uri string) bool {
	rest, ok := strings.CutPrefix(uri, resource)
	return ok && (rest == "" || strings.HasSuffix(resource, "/") || strings.ContainsRune("/?#", rune(rest[0])))
}
