package router

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// maxWaiting is how many changes an outbox holds, and how many other messages. Beyond it a change of
// a part of what was subscribed to is told of as one of the whole, and other messages are dropped.
const maxWaiting = 1024

// An outbox holds what a subscription has yet to tell its client: each change once, however often
// it happened. Its size depends on what was subscribed to and on nothing that an upstream does.
type outbox struct {
	changes []*notice  // lists first, each sort by name
	one     [1]*notice // their memory while there is one at most: the usual case costs no second miss of the cache
	others  []*notice  // as they came
}

// find is where a change of the same thing as n is, or belongs.
func (o *outbox) find(n *notice) (at int, there bool) {
	return slices.BinarySearchFunc(o.changes, n, func(a, b *notice) int {
		return cmp.Or(strings.Compare(a.server, b.server), strings.Compare(a.method, b.method), strings.Compare(a.uri, b.uri))
	})
}

// has reports whether a change of the same thing as n waits.
func (o *outbox) has(n *notice) bool {
	_, there := o.find(n)
	return there
}

// fits reports whether there is room for the change n.
func (o *outbox) fits(n *notice) bool { return len(o.changes) < maxWaiting || o.has(n) }

// put adds a change, in the place of an older one of the same thing. That something was created or
// deleted outlasts that it was updated.
func (o *outbox) put(n *notice) {
	switch at, there := o.find(n); {
	case len(o.changes) == 0:
		o.changes = append(o.one[:0], n)
	case !there:
		o.changes = slices.Insert(o.changes, at, n)
	case o.changes[at].event == record.EventUpdate || n.event != record.EventUpdate:
		o.changes[at] = n
	}
}
