package router

import (
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A notice is an immutable notification of one change. All subscriptions that use the same names
// share it, so it is encoded only once.
type notice struct {
	server  string // alias of the upstream; "" for a list change
	subject        // in the upstream's names
	event   record.Events
	message *mcp.Message

	once       sync.Once
	head, tail []byte // the encoded message before and after the subscription ID
}

// A subject identifies what a notification refers to: a resource, a list, or anything else.
type subject struct {
	method string // notification method; "" for everything except changes
	uri    string // set for a resource
}

func resource(uri string) subject { return subject{mcp.ResourceUpdated, uri} }

// listNotice returns the notice for a list change notification method.
func listNotice(method string) *notice {
	return &notice{method: method, event: record.EventUpdate, message: mcp.Notification(method, nil)}
}

// listOf returns the filter for the notification that reports a change of k.
func listOf(k catalog.Kind) filter {
	return filter{Tools: k == catalog.Tool, Prompts: k == catalog.Prompt, Resources: k != catalog.Tool && k != catalog.Prompt}
}

// or returns the lists that f or other includes.
func (f filter) or(other filter) filter {
	return filter{Tools: f.Tools || other.Tools, Prompts: f.Prompts || other.Prompts, Resources: f.Resources || other.Resources}
}

var listNotices = []*notice{listNotice(mcp.ToolsListChanged), listNotice(mcp.ResourcesListChanged), listNotice(mcp.PromptsListChanged)}

// notices returns a notice for each list that f includes.
func (f filter) notices() (list []*notice) {
	for _, n := range listNotices {
		if f.includes(n.method) {
			list = append(list, n)
		}
	}
	return list
}

// A change is an event that an upstream reported or that the gateway synthesized. It lazily builds
// one notice for each kind of endpoint. It is not safe for concurrent use.
type change struct {
	server string
	subject
	event     record.Events // set for a resource
	synthetic bool          // synthesized because the upstream subscription has only now begun
	original  *mcp.Message  // the upstream's notification; nil if synthesized
	skills    bool          // see catalog.PublicURI

	unprefixed, joined *notice
}

// changeAt returns a synthesized update of an upstream's subject.
func changeAt(server string, of subject) *change {
	return &change{server: server, subject: of, event: record.EventUpdate}
}

// in makes c use the URIs of the catalog in now, and returns c.
func (c *change) in(now stateSnapshot) *change {
	if catalog.IsSkillURI(c.uri) {
		s, _ := now.catalog.All.Slice(c.server)
		c.skills = s.ServesSkills()
	}
	return c
}

// notice returns the notice for c, in catalog names if joined is true and in upstream names
// otherwise.
func (c *change) notice(joined bool) *notice {
	kept := &c.unprefixed
	if joined {
		kept = &c.joined
	}
	if *kept == nil {
		*kept = &notice{server: c.server, subject: c.subject, event: c.event, message: c.message(joined)}
		if isListChange(c.method) { // coalesce with the catalog's notice for the same list
			(*kept).server = ""
		}
	}
	return *kept
}

func (c *change) message(joined bool) *mcp.Message {
	m := c.original
	switch {
	case m != nil:
	case c.method == mcp.ResourceUpdated:
		m = mcp.Notification(c.method, mcp.WithField(nil, mcp.Quote(c.uri), "uri"))
	default:
		m = mcp.Notification(c.method, nil)
	}
	if joined {
		m = dispatch.Joined(c.server, m)
	}
	if joined && c.skills {
		m = m.WithParams(mcp.WithField(m.Params(), mcp.Quote(catalog.PublicURI(c.server, c.uri, true)), "uri"))
	}
	if joined && c.method == mcp.ResourceUpdated {
		m = m.WithParams(mcp.WithField(m.Params(), mcp.Quote(eventName(c.event)), "_meta", metaEvent))
	}
	if c.synthetic {
		m = m.WithParams(mcp.WithField(m.Params(), []byte("true"), "_meta", metaSubscribed))
	}
	return m
}

// appendFor appends the message, labeled with the given subscription ID, to out.
func (n *notice) appendFor(out []byte, id mcp.ID) []byte {
	n.once.Do(func() {
		// Locate the ID by comparing the encodings of two IDs. This works whatever else the
		// upstream put in the message.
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

// labelled returns m with the ID of a subscriptions/listen request in _meta.
func labelled(m *mcp.Message, id mcp.ID) *mcp.Message {
	return m.WithParams(mcp.WithField(m.Params(), []byte(id), "_meta", mcp.MetaSubscriptionID))
}
