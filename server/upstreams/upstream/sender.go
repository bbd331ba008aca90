package upstream

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

const (
	maxForwardedHeader = 8 << 10     // per header; a longer value is not forwarded
	assertionReuse     = time.Minute // well below the lifetime of an assertion
)

// unforwardable lists the headers that can carry a client's credentials for the gateway, or that the
// gateway sets itself.
var unforwardable = []string{
	"Accept-Encoding", "Authorization", "Baggage", "Content-Encoding", "Cookie", "Keep-Alive", "Mcpraft-Console",
	"Proxy-Authorization", "Traceparent", "Tracestate", "User-Agent", "X-Api-Key",
}

// ValidForwardHeader returns an error if the named header of clients must not reach an upstream.
func ValidForwardHeader(header string) error {
	name := http.CanonicalHeaderKey(header)
	if slices.Contains(unforwardable, name) || name == "Host" || strings.HasPrefix(name, "Sec-Websocket-") {
		return fmt.Errorf("header %q cannot be forwarded: it can hold the client's token, or the gateway sets it", header)
	}
	return ValidHeader(header)
}

// senderOf returns the part of c's request that the server can learn. The result does not refer to
// the request, so it can outlive it.
func (up *upstream) senderOf(c *Caller) *exchange.Request {
	q := &exchange.Request{Caller: exchange.Caller{Principal: c.Principal}}
	if c.Request == nil {
		return q
	}
	from := &c.Request.Caller
	q.Caller.Delegated = from.Delegated
	if up.rec.IdentityHeader != "" {
		if q.Caller.Groups, q.Caller.GroupsUnknown = from.Groups, from.GroupsUnknown; !from.SelfReported {
			q.Caller.ClientID = from.ClientID
		}
	}
	for _, name := range up.rec.ForwardHeaders {
		name = http.CanonicalHeaderKey(name)
		value := strings.Join(c.Request.Header[name], ", ")
		if value != "" && len(value) <= maxForwardedHeader && httpguts.ValidHeaderFieldValue(value) && ValidForwardHeader(name) == nil {
			if q.Header == nil {
				q.Header = make(http.Header)
			}
			q.Header[name] = []string{strings.Clone(value)}
		}
	}
	return q
}

// callerKey is equal for callers that get the same claims in an assertion.
func callerKey(c *exchange.Caller) string {
	return string(appendTexts(appendTexts(nil, c.ClientID, strconv.FormatBool(c.Delegated), strconv.FormatBool(c.GroupsUnknown)), c.Groups...))
}

// senderKey is equal for the results of senderOf that a server cannot tell apart, for one user.
func senderKey(q *exchange.Request) string {
	key := []byte(callerKey(&q.Caller))
	for _, name := range slices.Sorted(maps.Keys(q.Header)) {
		key = appendTexts(key, name, q.Header[name][0])
	}
	return string(key)
}

// An assertion is a signed statement of a user's identity.
type assertion struct {
	caller string // see callerKey
	keys   uint64 // see Keys.Revision
	token  string
	until  time.Time
}

// withSender returns cred plus the identity assertion and the forwarded headers of c. A request that
// the gateway sends on its own, such as one that opens a stream, uses the user's latest request.
func (up *upstream) withSender(cred *credential, c *Caller) (*credential, error) {
	q := up.sender.Load()
	switch {
	case c != nil && c.Request != nil:
		q = up.senderOf(c)
	case q == nil:
		q = up.senderOf(&Caller{Principal: cmp.Or(up.user, record.Catalog)})
	}
	var names, values []string
	add := func(name, value string) { names, values = append(names, name), append(values, value) }
	if name := up.rec.IdentityHeader; name != "" {
		token, err := up.assertionFor(&q.Caller)
		if err != nil {
			return nil, err
		}
		if strings.EqualFold(name, "Authorization") {
			token = "Bearer " + token
		}
		add(name, token)
	}
	for _, name := range slices.Sorted(maps.Keys(q.Header)) {
		add(name, q.Header[name][0])
	}
	return cred.with(names, values), nil
}

func (up *upstream) assertionFor(c *exchange.Caller) (string, error) {
	key, keys := callerKey(c), up.ups.keys.Revision()
	if a := up.assertion.Load(); a != nil && a.caller == key && a.keys == keys && time.Now().Before(a.until) {
		return a.token, nil
	}
	audience, _, _ := strings.Cut(up.settings().URL, "?") // the query can hold a key
	token, err := up.ups.keys.Assert(audience, c)
	if err == nil {
		up.assertion.Store(&assertion{caller: key, keys: keys, token: token, until: time.Now().Add(assertionReuse)})
	}
	return token, err
}

// senderToWire returns what the holder of a process or connection needs to know about c's request.
func (up *upstream) senderToWire(c *Caller) *peerproto.Sender {
	if !up.mayIdentify() || c.Request == nil {
		return nil
	}
	q := up.senderOf(c)
	return &peerproto.Sender{Delegated: q.Caller.Delegated, ClientID: q.Caller.ClientID, Groups: record.JoinGroups(q.Caller.Groups, q.Caller.GroupsUnknown), Header: q.Header}
}

func senderFromWire(user record.Principal, s *peerproto.Sender) *exchange.Request {
	if s == nil {
		return nil
	}
	groups, unknown := record.SplitGroups(s.Groups)
	return &exchange.Request{Caller: exchange.Caller{Principal: user, Delegated: s.Delegated, ClientID: s.ClientID, Groups: groups, GroupsUnknown: unknown}, Header: s.Header}
}
