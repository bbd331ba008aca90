package session

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A session's record has one attachment for each upstream, which holds the upstream session state:
// how the upstream was reached, the upstream session ID and the subscriptions. This file reads and
// updates attachments. Other code passes them to the upstream client without inspecting them.

// Attachment returns the session's state at the upstream alias, or nil if it has none. The upstream
// session ID is decrypted, and only subscriptions whose requests were forwarded to the upstream are
// included. The caller must not modify the result.
func (l *Live) Attachment(alias string) (*record.Attachment, error) {
	held, err := l.Attachments()
	for i := range held {
		if held[i].Alias == alias {
			return &held[i], nil
		}
	}
	return nil, err
}

// Attachments is like Attachment but returns the session's state at all upstreams.
func (l *Live) Attachments() ([]record.Attachment, error) {
	l.opening.Do(l.open)
	return l.opened, l.openErr
}

func (l *Live) open() {
	for _, a := range l.Record.Attachments {
		plain, err := openUpstream(l.sealer, l.Record.ID, a.Session)
		if err != nil {
			l.openErr = err
			return
		}
		a.Session, a.Cookies = plain, openCookies(l.sealer, l.Record.ID, a.Cookies)
		l.opened = append(l.opened, withSentSubscriptions(a))
	}
}

// withSentSubscriptions returns a with only the subscriptions whose requests were forwarded to the
// upstream. A subscription that waits for its resource to be created is instead sent by the
// listening stream, which sends it again once the resource exists. A subscription without update
// events does not involve the upstream.
func withSentSubscriptions(a record.Attachment) record.Attachment {
	if len(a.Events) == 0 {
		return a
	}
	var uris []string
	for i, uri := range a.Subscriptions {
		if a.Wanted(i)&(record.EventUpdate|record.EventCreate) == record.EventUpdate {
			uris = append(uris, uri)
		}
	}
	a.Subscriptions, a.Events = uris, nil
	return a
}

// Told reports whether the request to subscribe to uri was forwarded to the upstream alias.
func (l *Live) Told(alias, uri string) bool {
	a := l.Record.Attachment(alias)
	return a != nil && a.Subscribed(uri)&(record.EventUpdate|record.EventCreate) == record.EventUpdate
}

// Protocol returns the protocol version negotiated with the upstream alias, or "" if no upstream
// session was opened.
func (l *Live) Protocol(alias string) mcp.Version {
	if a := l.Record.Attachment(alias); a != nil {
		return mcp.Version(a.Protocol)
	}
	return ""
}

// Upstreams yields each upstream at which the session has state, with the negotiated protocol
// version. The version is "" if the session has only subscriptions there and no upstream session.
func (l *Live) Upstreams() iter.Seq2[string, mcp.Version] {
	return func(yield func(string, mcp.Version) bool) {
		for i := range l.Record.Attachments {
			if a := &l.Record.Attachments[i]; !yield(a.Alias, mcp.Version(a.Protocol)) {
				return
			}
		}
	}
}

// A Subscription is a session's subscription to events of a resource and the resources below it.
type Subscription struct {
	Upstream string
	URI      string // as the upstream names it
	Events   record.Events
}

// Subscriptions returns the session's subscriptions at all upstreams.
func (l *Live) Subscriptions() (list []Subscription) {
	for i := range l.Record.Attachments {
		a := &l.Record.Attachments[i]
		for j, uri := range a.Subscriptions {
			list = append(list, Subscription{a.Alias, uri, a.Wanted(j)})
		}
	}
	return list
}

// Attachment returns the upstream session state from when the call started. now is the session's
// current state at that upstream, or nil.
func (u *ResumePoint) Attachment(now *record.Attachment) *record.Attachment {
	then := &record.Attachment{Alias: u.Alias, Protocol: u.Protocol, Session: []byte(u.Session)}
	if now != nil && string(now.Session) == u.Session {
		then.Site, then.Replica, then.Address, then.Cookies, then.Login = now.Site, now.Replica, now.Address, now.Cookies, now.Login
	}
	return then
}

// sealUpstream encrypts an upstream session ID, which is a bearer secret, for storage in a record
// of session id. An empty value stays empty.
func sealUpstream(k Sealer, id string, plain []byte) ([]byte, error) {
	if len(plain) == 0 {
		return nil, nil
	}
	return k.Seal(purposeAttachment, []byte(id), plain)
}

func openUpstream(k Sealer, id string, sealed []byte) ([]byte, error) {
	if len(sealed) == 0 {
		return nil, nil
	}
	plain, err := k.Open(purposeAttachment, []byte(id), sealed)
	if err != nil {
		return nil, fault.New(fault.Integrity, "cannot decrypt the upstream session in the session record: %w", err)
	}
	return plain, nil
}

// openCookies decrypts cookies. It returns nil on failure, because the upstream session may work
// without them.
func openCookies(k Sealer, id string, sealed []byte) []byte {
	plain, _ := openUpstream(k, id, sealed)
	return plain
}

// sealAttachment returns b encrypted for storage in r. It omits the cookies if r has no space
// left for them. They then stay on the node that received them.
func (s *Sessions) sealAttachment(r *record.Session, b record.Attachment) (_ record.Attachment, err error) {
	if b.Session, err = sealUpstream(s.keys, r.ID, b.Session); err != nil || len(b.Cookies) == 0 {
		return b, err
	}
	b.Cookies, err = sealUpstream(s.keys, r.ID, b.Cookies)
	size := len(b.Cookies)
	for _, other := range r.Attachments {
		if other.Alias != b.Alias {
			size += len(other.Cookies)
		}
	}
	if size > record.MaxCookiesBytes {
		b.Cookies = nil
	}
	return b, err
}

// Subscribe adds events to the session's subscription to uri, which is the upstream's name for the
// resource. If it returns nil, the change is committed.
func (s *Sessions) Subscribe(ctx context.Context, l *Live, alias, uri string, events record.Events) error {
	return s.reattach(ctx, l, alias, func(_ *record.Session, now record.Attachment) (record.Attachment, error) {
		now.SetEvents(uri, now.Subscribed(uri)|events)
		return now, nil
	})
}

// Unsubscribe removes events from the session's subscription to uri.
func (s *Sessions) Unsubscribe(ctx context.Context, l *Live, alias, uri string, events record.Events) error {
	return s.reattach(ctx, l, alias, func(_ *record.Session, now record.Attachment) (record.Attachment, error) {
		now.SetEvents(uri, now.Subscribed(uri)&^events)
		return now, nil
	})
}

// reattach updates one attachment of a session with optimistic concurrency. Each attempt starts
// from the latest record known to this node and commits only if the record is unchanged. No-op
// updates are proposed too, because only the commit proves that the record was current.
func (s *Sessions) reattach(ctx context.Context, l *Live, alias string, change func(*record.Session, record.Attachment) (record.Attachment, error)) error {
	ctx, cancel := context.WithTimeout(ctx, changeWait)
	defer cancel()
	current := l.Record
	for attempt := 1; ; attempt++ {
		now := record.Attachment{Alias: alias}
		if b := current.Attachment(alias); b != nil {
			now = *b
		}
		next, err := change(&current, now)
		if err != nil {
			return err
		}
		receipt, err := s.propose(ctx, l, &fsm.BindSession{ID: l.Record.ID, Attachment: next, IfRevision: current.Revision})
		if fault.Of(err) != fault.Precondition || attempt == changeAttempts {
			return s.changedAt(ctx, receipt, err)
		}
		// The conflicting change precedes our rejected entry in the log.
		current, err = s.read(ctx, l.Record.ID, raftnode.ReadOptions{Mode: raftnode.Any, MinIndex: receipt.Index})
		if err != nil {
			return endedIfNotFound(err)
		}
	}
}

// Subscribed returns the resources of an upstream whose updates the session with the given record
// ID subscribes to, according to the local replica. ok is false if the record cannot be read. The
// lookup does not count as session activity.
func (s *Sessions) Subscribed(recordID, alias string) (uris []string, ok bool) {
	l, _ := s.shard(recordID).live.Get(recordID)
	if l == nil {
		var err error
		if l, err = s.load(context.Background(), recordID, "", raftnode.ReadOptions{Mode: raftnode.Any}); l == nil {
			return nil, err == nil
		}
	}
	b := l.Record.Attachment(alias)
	if b == nil {
		return nil, true
	}
	for i, uri := range b.Subscriptions {
		if b.Wanted(i)&record.EventUpdate != 0 {
			uris = append(uris, uri)
		}
	}
	return uris, true
}

// attachLimit is how long a call waits for new upstream session state to be stored in the record.
const attachLimit = 5 * time.Second

// Attach stores new upstream session state, given in plaintext, in place of one of the upstream
// sessions in lost. Existing subscriptions are retained. If another node has already stored a
// different upstream session, Attach leaves it in place and returns it. If the record cannot be
// updated, the next node finds the upstream session lost and opens another. Attach does not count
// as session activity.
func (s *Sessions) Attach(recordID string, now record.Attachment, lost []string) (held *record.Attachment) {
	ctx, cancel := context.WithTimeout(context.Background(), attachLimit)
	defer cancel()
	held, err := s.attach(ctx, recordID, now, lost)
	if err != nil {
		s.log.Warn("cannot store a new upstream session in the session record", "upstream", now.Alias, "err", err)
	}
	return held
}

func (s *Sessions) attach(ctx context.Context, recordID string, b record.Attachment, lost []string) (held *record.Attachment, err error) {
	l, err := s.load(ctx, recordID, "", raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	if l == nil {
		return nil, errNoSession()
	}
	err = s.reattach(ctx, l, b.Alias, func(r *record.Session, now record.Attachment) (record.Attachment, error) {
		other, err := openUpstream(s.keys, recordID, now.Session)
		if err == nil && len(other) > 0 && !bytes.Equal(other, b.Session) && !slices.Contains(lost, string(other)) {
			now.Session, now.Cookies = other, openCookies(s.keys, recordID, now.Cookies)
			held = &now
			return now, errAlreadyAttached
		}
		sealed, err := s.sealAttachment(r, b)
		if err == nil && len(b.Cookies) > 0 && sealed.Cookies == nil && bytes.Equal(other, b.Session) {
			return now, errAlreadyAttached // only the cookies have changed, and they cannot be stored
		}
		now.Protocol, now.Session, now.Site, now.Cookies, now.Login = b.Protocol, sealed.Session, b.Site, sealed.Cookies, b.Login
		now.Replica, now.Address = b.Replica, b.Address
		return now, err
	})
	if errors.Is(err, errAlreadyAttached) {
		return held, nil
	}
	return nil, err
}

var errAlreadyAttached = errors.New("another node stored an upstream session first")
