package router

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// maxWaiting limits the changes in an outbox and, separately, its other messages. Above the limit,
// a change to a subresource is reported as a change to the subscribed resource, and other messages
// are dropped.
const maxWaiting = 1024

// An outbox holds a subscription's pending notifications and coalesces repeated changes. Its size
// is bounded by the subscription, whatever the upstream sends.
type outbox struct {
	changes []*notice  // sorted by server, method and URI, so lists come first
	one     [1]*notice // backs changes in the common case of one entry, saving a cache miss
	others  []*notice  // in arrival order
}

// find returns the index of the change with n's server and subject, or its insertion point.
func (o *outbox) find(n *notice) (at int, there bool) {
	return slices.BinarySearchFunc(o.changes, n, func(a, b *notice) int {
		return cmp.Or(strings.Compare(a.server, b.server), strings.Compare(a.method, b.method), strings.Compare(a.uri, b.uri))
	})
}

// has reports whether a change with n's server and subject is pending.
func (o *outbox) has(n *notice) bool {
	_, there := o.find(n)
	return there
}

// fits reports whether there is room for the change n.
func (o *outbox) fits(n *notice) bool { return len(o.changes) < maxWaiting || o.has(n) }

// put adds a change, replacing a pending change to the same subject. An update does not replace a
// create or delete event.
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
