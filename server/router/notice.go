package router

import (
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/door"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// A notice tells of one change. All subscriptions that hear of it in the same names share it, so it
// is encoded once however many they are. It is never changed.
type notice struct {
	server  string // whose it is; "" for a list
	subject        // in the server's own names
	event   record.Events
	message *mcp.Message

	cut        sync.Once
	head, tail []byte // of the message for a subscriptions/listen, around the id of that
}

// A subject is what a client can hear of: a resource, a list, or anything else.
type subject struct {
	method string // of the notifications that tell of it; "": all but changes
	uri    string // of a resource
}

func resource(uri string) subject { return subject{mcp.ResourceUpdated, uri} }

// listNotice tells that a list has changed, by the method of its notification.
func listNotice(method string) *notice {
	return &notice{subject: subject{method: method}, event: record.EventUpdate, message: mcp.Notification(method, nil)}
}

// changeOf is the notification of a change of a list.
func changeOf(k catalog.Kind) string {
	switch k {
	case catalog.Tool:
		return mcp.ToolsListChanged
	case catalog.Prompt:
		return mcp.PromptsListChanged
	default:
		return mcp.ResourcesListChanged
	}
}

// A change is something that an upstream has said, or that is said in its place. It gives the notice
// for either kind of endpoint, and makes each once. It is used by one goroutine.
type change struct {
	server string
	subject
	event record.Events // of a resource
	begun bool          // nobody has told of it: its upstream hears of the subscription only now
	said  *mcp.Message  // by which the upstream told of it; nil: it did not

	own, joined *notice
}

// changeAt is a change of something of an upstream that it has not told of.
func changeAt(server string, of subject) *change {
	return &change{server: server, subject: of, event: record.EventUpdate}
}

// notice is c for clients who know the catalogue's names, or those of the upstream.
func (c *change) notice(joined bool) *notice {
	kept := &c.own
	if joined {
		kept = &c.joined
	}
	if *kept == nil {
		*kept = &notice{server: c.server, subject: c.subject, event: c.event, message: c.message(joined)}
		if isListChange(c.method) { // it is the same as what the catalogue says of that list
			(*kept).server = ""
		}
	}
	return *kept
}

func (c *change) message(joined bool) *mcp.Message {
	m := c.said
	switch {
	case m != nil:
	case c.method == mcp.ResourceUpdated:
		m = mcp.Notification(c.method, mcp.WithField(nil, mcp.Quote(c.uri), "uri"))
	default:
		m = mcp.Notification(c.method, nil)
	}
	if joined {
		m = door.Joined(c.server, m)
	}
	if joined && c.method == mcp.ResourceUpdated {
		m = m.WithParams(mcp.WithField(m.Params(), mcp.Quote(eventName(c.event)), "_meta", metaEvent))
	}
	if c.begun {
		m = m.WithParams(mcp.WithField(m.Params(), []byte("true"), "_meta", metaBegun))
	}
	return m
}

// appendFor appends the message as the subscriptions/listen with that id gets it.
func (n *notice) appendFor(out []byte, id mcp.ID) []byte {
	n.cut.Do(func() {
		// The gap is where the messages for two ids differ, whatever the upstream has written around it.
		one, other := labelled(n.message, "1").Bytes(), labelled(n.message, "2").Bytes()
		at := 0
		for one[at] == other[at] {
			at++
		}
		n.head, n.tail = one[:at], one[at+1:]
	})
	out = slices.Grow(out, len(n.head)+len(id)+len(n.tail)+1)
	return append(append(append(out, n.head...), id...), n.tail...)
}

// labelled is a notification with the id of a subscriptions/listen.
func labelled(m *mcp.Message, id mcp.ID) *mcp.Message {
	return m.WithParams(mcp.WithField(m.Params(), []byte(id), "_meta", mcp.MetaSubscriptionID))
}
