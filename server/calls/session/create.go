package session

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	createWait     = 5 * time.Second // how long to wait for a leader
	createAttempts = 6               // other requests may take the slot freed by an eviction
)

// A Draft describes a session to create.
type Draft struct {
	ID           string // record ID from NewID; "" generates a replicated ID
	Caller       exchange.Caller
	Holder       record.Holder       // only for a shared session
	Protocol     mcp.Version         // negotiated
	Capabilities []byte              // the client's raw JSON
	ClientInfo   []byte              // the client's raw JSON
	Endpoint     string              // upstream alias; "" for the aggregate endpoint
	Transport    string              // "streamable-http", "sse", "stdio"
	Attachments  []record.Attachment // upstream sessions already opened; IDs in plaintext
	RequestID    string              // for the audit log
	KeepOthers   bool                // at the principal's limit, fail with Overloaded instead of evicting
	Tasks        bool                // the gateway offers tasks to the client
}

// Admit applies the principal's session creation rate limit. Call it before doing any work for a
// new session. The error is of kind Quota if the principal exceeds the rate.
func (s *Sessions) Admit(p record.Principal) error {
	if wait := s.starts.take(p); wait > 0 {
		return fault.New(fault.Quota, "this caller is opening more than %g sessions per second", s.c.CreateRate).
			WithHint("reuse a session for multiple requests").After(wait)
	}
	return nil
}

// Create commits a new session and returns its ID. The caller must have called Admit. If the
// principal is at its limit, Create evicts the session that has been idle longest, but never a
// session that has a call in flight or is about to make one.
//
// The error is of kind Quota if all of the principal's sessions are in use, Overloaded at the
// cluster's limit, and NoLeader or Unavailable if nothing could be committed within 5 s. Retrying
// is safe, because no client knows the ID of a session that a failed attempt may have created.
func (s *Sessions) Create(ctx context.Context, d *Draft) (id string, err error) {
	principal := d.Caller.Principal
	ctx, cancel := context.WithTimeout(ctx, createWait)
	defer cancel()
	command, err := s.creation(d)
	if err != nil {
		return "", err
	}
	h := homeOf(command.Session.ID)
	g, err := s.localStoreOf(h)
	if err == nil && h.backend() == record.BackendNode {
		err = s.node.Room()
	}
	if err != nil {
		return "", err
	}
	if !d.KeepOthers {
		command.Evict = s.cachedVictim(ctx, g, principal, 1)
	}
	for attempt := 1; ; attempt++ {
		asked := time.Now()
		receipt, err := g.Propose(ctx, raftnode.Request{Actor: principal, RequestID: d.RequestID, Command: command})
		if err == nil {
			g.activity.Begin(command.Session.ID, receipt.Outcome.Time, asked)
			return formatSessionID(s.keys, command.Session.ID, receipt.Timeline, receipt.Index), nil
		}
		switch {
		case fault.Of(err) != fault.Quota:
			return "", notCreated(err)
		case attempt == createAttempts:
			return "", fault.New(fault.Quota, "this caller has reached its session limit, and concurrent requests took the freed slots").
				WithHint("send initialize again").After(findRetry)
		case d.KeepOthers:
			return "", fault.New(fault.Overloaded, "%s has reached its session limit", principal.Subject).After(findRetry)
		}
		if command, err = s.creation(d); err != nil { // Propose took ownership of the old command
			return "", err
		}
		var waited bool
		if command.Evict, waited, err = s.awaitVictim(ctx, g, principal, attempt); err != nil {
			return "", notCreated(err)
		}
		if waited { // createWait limits these attempts
			attempt = 0
		}
	}
}

// creation returns the command that creates the session.
func (s *Sessions) creation(d *Draft) (*fsm.CreateSession, error) {
	r := record.Session{
		ID:           cmp.Or(d.ID, newRecordID()),
		Principal:    d.Caller.Principal,
		Holder:       d.Holder,
		ClientID:     d.Caller.ClientID,
		State:        record.Initializing,
		Protocol:     string(d.Protocol),
		Capabilities: d.Capabilities,
		ClientInfo:   d.ClientInfo,
		Endpoint:     d.Endpoint,
		Transport:    d.Transport,
		AuthMethod:   d.Caller.Method,
		OwnerNode:    s.self,
		Tasks:        d.Tasks,
	}
	for _, b := range d.Attachments {
		sealed, err := s.sealAttachment(&r, b)
		if err != nil {
			return nil, err
		}
		r.Attach(sealed)
	}
	return &fsm.CreateSession{Session: r}, nil
}

func notCreated(err error) error {
	if kind := fault.Of(err); kind != fault.OutcomeUnknown && kind != fault.Timeout {
		return err
	}
	return fault.New(fault.Unavailable, "the session could not be committed in time: %w", err).
		WithHint("send initialize again").After(findRetry)
}

// maxLimited limits the number of principals whose creation rate is tracked.
const maxLimited = 1 << 16

// A limiter holds a token bucket for each recently seen principal.
type limiter struct {
	rate  rate.Limit
	burst int

	mu      *sync.Mutex // guards buckets
	buckets map[record.Principal]*rate.Limiter
}

func newLimiter(perSecond float64, burst int) limiter {
	return limiter{rate: rate.Limit(perSecond), burst: burst, mu: new(sync.Mutex), buckets: make(map[record.Principal]*rate.Limiter)}
}

// take takes a token from p's bucket. If the bucket is empty, it returns how long to wait for a
// token.
func (l *limiter) take(p record.Principal) (wait time.Duration) {
	l.mu.Lock()
	b := l.buckets[p]
	if b == nil {
		if len(l.buckets) >= maxLimited {
			for other := range l.buckets { // evict any entry; it restarts with a full bucket
				delete(l.buckets, other)
				break
			}
		}
		b = rate.NewLimiter(l.rate, l.burst)
		l.buckets[p] = b
	}
	l.mu.Unlock()
	r := b.Reserve()
	if wait = r.Delay(); wait > 0 {
		r.Cancel()
	}
	return wait
}

// sweep removes buckets that have refilled.
func (l *limiter) sweep(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, b := range l.buckets {
		if b.TokensAt(now) >= float64(l.burst) {
			delete(l.buckets, p)
		}
	}
}
