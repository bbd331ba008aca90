package audit

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Limits on the events of unauthenticated requests. Requests beyond a limit are only counted.
const (
	senderBurst = 100 // events that one sender gets at once, and then one per second
	quietBurst  = 10  // a sender is quiet until it has used this much of senderBurst
	maxSenders  = 4096

	floodShare = 8       // a floodLimit uses at most keep_bytes/floodShare within keep_for
	floodBurst = 4 << 20 // and these bytes at once; half of them are reserved for quiet senders
	eventBytes = 256     // estimates an event without the fields that its sender controls
)

// A floodLimit bounds the memory and the disk space that unauthenticated requests take, however many
// addresses send them. It is safe for concurrent use.
type floodLimit struct {
	mu      sync.Mutex
	bytes   *rate.Limiter
	senders map[senderKey]*floodSender // senders beyond maxSenders share the zero key
}

// A senderKey includes the error, so that a repeated error does not hide another error of the same sender.
type senderKey struct {
	user                   record.Principal
	address, cause, reason string // address is empty if user is known
	check                  string // the check that the token failed
}

type floodSender struct {
	events *rate.Limiter
	last   rawEvent // latest unrecorded request; last.times counts all of them
}

func (s *floodSender) quiet(now time.Time) bool {
	return s.last.times == 0 && s.events.TokensAt(now) >= senderBurst-quietBurst
}

func newFloodLimit() *floodLimit {
	f := &floodLimit{bytes: rate.NewLimiter(1, floodBurst), senders: make(map[senderKey]*floodSender)}
	f.fit(new(record.AuditSettings))
	return f
}

// fit adapts the limit to the retention in s.
func (f *floodLimit) fit(s *record.AuditSettings) {
	age := cmp.Or(time.Duration(s.MaxAge)*time.Millisecond, record.DefaultAuditAge)
	f.bytes.SetLimit(rate.Limit(float64(cmp.Or(s.MaxBytes, record.DefaultAuditBytes)) / floodShare / age.Seconds()))
}

// admits reports whether n gets an event. If not, it counts n toward a later summary event.
func (f *floodLimit) admits(n *rawEvent) bool {
	key := senderKey{user: n.request.Caller.Principal, cause: n.outcome.Cause, reason: n.outcome.Error, check: n.tokenCheck}
	if key.user.Subject == "" {
		key.address = n.request.Remote
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.senders[key] == nil && len(f.senders) >= maxSenders {
		key = senderKey{}
	}
	s := f.senders[key]
	if s == nil {
		s = &floodSender{events: rate.NewLimiter(1, senderBurst)}
		f.senders[key] = s
	}
	if now := time.Now(); s.last.times == 0 && f.charge(s, n, now) {
		if !s.quiet(now) && n.request.Caller.Principal.Subject == "" {
			n.times = 1 // see matchFailure
		}
		return true
	}
	times := s.last.times + 1
	s.last = *n
	if s.last.times = times; key == (senderKey{}) && n.row == nil { // the count is not that of one user
		s.last.request = &exchange.Request{}
	}
	return false
}

// charge takes the cost of n's event from both limits, or reports that it cannot.
func (f *floodLimit) charge(s *floodSender, n *rawEvent, now time.Time) bool {
	cost, reserve := eventBytes+len(n.endpoint)+len(n.request.Agent)+len(n.request.ID), 0
	if n.large != nil {
		cost += len(n.large.arguments)
	} else if n.row != nil {
		cost += len(n.row.Agent) + len(n.row.Details.RequestID) + len(n.row.Details.Arguments)
	}
	if !s.quiet(now) {
		reserve = floodBurst / 2
	}
	return f.bytes.TokensAt(now) >= float64(cost+reserve) && s.events.AllowN(now, 1) && f.bytes.AllowN(now, cost)
}

// summaries returns an event for each sender with unrecorded requests, as far as the limits allow. With
// all, it ignores the limits.
func (f *floodLimit) summaries(now time.Time, all bool) (list []rawEvent) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, s := range f.senders {
		if s.last.times > 0 && (all || f.charge(s, &s.last, now)) {
			list, s.last = append(list, s.last), rawEvent{}
		} else if s.last.times == 0 && s.events.TokensAt(now) >= senderBurst {
			delete(f.senders, key)
		}
	}
	return list
}

// putUnauthenticated queues the event of a request without valid credentials, unless it is part of a flood.
// holder is zero unless the token proves its user. Such requests have their own limit, which an anonymous
// client cannot use up.
func (l *Log) putUnauthenticated(n *rawEvent, holder record.Principal) {
	short := func(s string, limit int) string { return strings.Clone(safetext.Truncate(s, limit, "…")) } // retains no headers
	q, limit := n.request, l.anonymous
	n.request = &exchange.Request{
		ID: short(q.ID, maxWord), Remote: short(q.Remote, record.MaxAddress), Agent: short(q.Agent, record.MaxAgent),
		Session: short(q.Session, maxResource), Caller: exchange.Caller{Principal: holder},
	}
	n.message, n.endpoint, n.server = nil, short(n.endpoint, maxEndpoint), short(n.server, maxWord)
	if n.large != nil {
		n.large.name = short(n.large.name, maxWord)
	}
	if holder.Subject != "" {
		limit = l.proven
	}
	if limit.admits(n) {
		l.queue.put(n)
	}
}

// putSummaries queues the counts of floods; see floodLimit.summaries.
func (l *Log) putSummaries(now time.Time, all bool) {
	for _, n := range append(l.anonymous.summaries(now, all), l.proven.summaries(now, all)...) {
		l.queue.put(&n)
	}
}
