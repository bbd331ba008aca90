package record

import (
	"fmt"
	"slices"
	"strings"
)

// Limits on a session's state at upstreams.
const (
	MaxAttachments       = 64       // per session
	MaxSubscriptions     = 256      // per attachment
	MaxSubscriptionBytes = 16 << 10 // total URI bytes per attachment
	MaxAttachmentsBytes  = 32 << 10 // total bytes per session
	MaxSealed            = 1 << 10  // bytes in a sealed upstream session ID
	MaxProtocol          = 32
	MaxCookiesBytes      = 16 << 10 // total bytes of sealed cookies per session
)

// An Attachment is a session's state at one upstream. It holds the data that any node needs to
// resume the upstream session, never a connection.
type Attachment struct {
	Alias         string   `cbor:"1,keyasint" merge:"rewound"`
	Protocol      string   `cbor:"2,keyasint,omitempty" merge:"rewound"` // protocol version negotiated with the upstream
	Session       []byte   `cbor:"3,keyasint,omitempty" merge:"rewound"` // upstream session ID; sealed because it is a bearer secret
	Subscriptions []string `cbor:"4,keyasint,omitempty" merge:"rewound"` // URIs as the upstream names them, ascending
	Events        []byte   `cbor:"5,keyasint,omitempty" merge:"rewound"` // Events for each subscription; empty means EventUpdate for all
	Site          uint8    `cbor:"6,keyasint,omitempty" merge:"rewound"` // index of the upstream URL that has Session; 0 is the first
	Cookies       []byte   `cbor:"7,keyasint,omitempty" merge:"rewound"` // sealed cookies for Session; see docs/format/cookies.md
	Login         uint64   `cbor:"8,keyasint,omitempty" merge:"rewound"` // Connection.Login of the account that opened Session; 0 if there is none
	Replica       uint64   `cbor:"9,keyasint,omitempty" merge:"rewound"` // ID of the replica that has Session; 0 unless the upstream is balanced
	Address       ID       `cbor:"10,keyasint,omitzero" merge:"rewound"` // hash of the UpstreamAddress that has Session; it takes precedence over Site
}

// Events is a bit set of resource events. The values are permanent.
type Events uint8

// Resource events.
const (
	EventCreate Events = 1 << iota // the resource is newly listed
	EventUpdate                    // the upstream reported a change
	EventDelete                    // the resource is no longer listed

	AllEvents = EventCreate | EventUpdate | EventDelete
)

// Wanted returns the events that subscription i requests.
func (b *Attachment) Wanted(i int) Events {
	if len(b.Events) == 0 {
		return EventUpdate
	}
	return Events(b.Events[i])
}

// Subscribed returns the events requested for uri, or 0 if there is no subscription to it.
func (b *Attachment) Subscribed(uri string) Events {
	if i, ok := slices.BinarySearch(b.Subscriptions, uri); ok {
		return b.Wanted(i)
	}
	return 0
}

// SetEvents sets the events requested for uri. Zero removes the subscription. It replaces the
// slices in b instead of modifying them in place.
func (b *Attachment) SetEvents(uri string, events Events) {
	uris := slices.Clone(b.Subscriptions)
	wanted := make([]byte, len(uris))
	for i := range uris {
		wanted[i] = byte(b.Wanted(i))
	}
	i, found := slices.BinarySearch(uris, uri)
	switch {
	case !found && events != 0:
		uris, wanted = slices.Insert(uris, i, uri), slices.Insert(wanted, i, byte(events))
	case found && events != 0:
		wanted[i] = byte(events)
	case found:
		uris, wanted = slices.Delete(uris, i, i+1), slices.Delete(wanted, i, i+1)
	}
	if !slices.ContainsFunc(wanted, func(e byte) bool { return Events(e) != EventUpdate }) {
		wanted = nil // the default is encoded by omitting Events
	}
	b.Subscriptions, b.Events = uris, wanted
}

// Validate reports every error in b.
func (b *Attachment) Validate() error {
	p := problems{noun: "attachment"}
	p.attachment("attachment", b)
	return p.err()
}

// Size estimates the bytes that b adds to its session, excluding Cookies, which have a separate
// limit.
func (b *Attachment) Size() int {
	n := len(b.Alias) + len(b.Protocol) + len(b.Session) + len(b.Events) + 16
	for _, uri := range b.Subscriptions {
		n += len(uri) + 4
	}
	return n
}

func (p *problems) attachment(field string, b *Attachment) {
	p.name(field+".alias", b.Alias, MaxAlias)
	p.text(field+".protocol", b.Protocol, MaxProtocol, false)
	if len(b.Session) > MaxSealed {
		p.tooLong(field+".session", len(b.Session), MaxSealed)
	}
	if len(b.Subscriptions) > MaxSubscriptions {
		p.add(field+".subscriptions", "has %d URIs, the limit is %d", len(b.Subscriptions), MaxSubscriptions)
		return
	}
	total := 0
	for i, uri := range b.Subscriptions {
		p.text(fmt.Sprintf("%s.subscriptions[%d]", field, i), uri, MaxURL, true)
		if i > 0 && b.Subscriptions[i-1] >= uri {
			p.add(fmt.Sprintf("%s.subscriptions[%d]", field, i), "is not in ascending order")
		}
		total += len(uri)
	}
	if total > MaxSubscriptionBytes {
		p.add(field+".subscriptions", "total %d bytes, the limit is %d", total, MaxSubscriptionBytes)
	}
	if len(b.Events) != 0 && len(b.Events) != len(b.Subscriptions) {
		p.add(field+".events", "has entries for %d subscriptions, expected %d", len(b.Events), len(b.Subscriptions))
	}
	for i, e := range b.Events {
		if e == 0 || Events(e)&^AllEvents != 0 {
			p.add(fmt.Sprintf("%s.events[%d]", field, i), "%d is not a valid set of events", e)
		}
	}
}

func (p *problems) attachments(list []Attachment) {
	if len(list) > MaxAttachments {
		p.add("attachments", "has %d upstreams, the limit is %d", len(list), MaxAttachments)
		return
	}
	total, cookies := 0, 0
	for i := range list {
		p.attachment(fmt.Sprintf("attachments[%d]", i), &list[i])
		if i > 0 && list[i-1].Alias >= list[i].Alias {
			p.add(fmt.Sprintf("attachments[%d]", i), "is not in ascending order of aliases")
		}
		total += list[i].Size()
		cookies += len(list[i].Cookies)
	}
	if cookies > MaxCookiesBytes {
		p.add("attachments", "have %d bytes of cookies, the limit is %d", cookies, MaxCookiesBytes)
	}
	if total > MaxAttachmentsBytes {
		p.add("attachments", "total %d bytes, the limit is %d", total, MaxAttachmentsBytes)
	}
}

// Attachment returns the state of s at the upstream with the given alias, or nil.
func (s *Session) Attachment(alias string) *Attachment {
	if i, ok := s.findAttachment(alias); ok {
		return &s.Attachments[i]
	}
	return nil
}

func (s *Session) findAttachment(alias string) (int, bool) {
	return slices.BinarySearchFunc(s.Attachments, alias, func(b Attachment, alias string) int {
		return strings.Compare(b.Alias, alias)
	})
}

// Attach sets the state of s at b's upstream to b. It replaces s.Attachments instead of modifying
// it in place.
func (s *Session) Attach(b Attachment) {
	i, ok := s.findAttachment(b.Alias)
	list := slices.Clone(s.Attachments)
	if ok {
		list[i] = b
	} else {
		list = slices.Insert(list, i, b)
	}
	s.Attachments = list
}

// Detach removes the state of s at the given upstream and reports whether there was any. It
// replaces s.Attachments instead of modifying it in place.
func (s *Session) Detach(alias string) bool {
	i, ok := s.findAttachment(alias)
	if ok {
		s.Attachments = slices.Delete(slices.Clone(s.Attachments), i, i+1)
	}
	return ok
}
