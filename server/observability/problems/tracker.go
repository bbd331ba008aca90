// Package problems computes the list of problems that status, doctor, the console and the [Gauge] show. The
// list is the only definition of health.
//
// Each node has a [Tracker], which stores the latest outcomes at each upstream. [OfUpstream] combines the
// outcomes of all nodes with the state of an upstream, and [OfIssuers] evaluates their sign-ins.
// Nothing depends on a leader.
package problems

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	window       = 20               // outcomes that are evaluated, for each activity of an upstream
	maxAge       = time.Hour        // of an outcome that is evaluated
	quietAfter   = 15 * time.Minute // a problem ends after this time without a failure
	maxUpstreams = 16_384           // in a Tracker
	maxReason    = 200              // bytes
	userBits     = 20               // of a user's hash
)

// An Activity is a kind of request whose outcomes are evaluated together. Nodes exchange the numbers.
type Activity uint8

// The activities.
const (
	Calls Activity = iota
	Connections
	Lists
	Logins
	Refreshes
	activities
)

// An Outcome is the result of one request (docs/format/peer.md).
type Outcome struct {
	Activity  Activity `cbor:"1,keyasint,omitempty"`
	Age       int64    `cbor:"2,keyasint,omitempty"`  // in ms, so that the nodes' clocks need not agree
	User      uint32   `cbor:"3,keyasint,omitempty"`  // a hash
	Tool      uint32   `cbor:"4,keyasint,omitempty"`  // a hash
	Cause     string   `cbor:"5,keyasint,omitempty"`  // "" for a success
	Status    int      `cbor:"6,keyasint,omitempty"`  // the upstream's HTTP status
	Reason    string   `cbor:"7,keyasint,omitempty"`  // an error code; for a login or a refresh, a message
	Run       int64    `cbor:"8,keyasint,omitempty"`  // for how many ms only this user had been failing
	Target    string   `cbor:"9,keyasint,omitempty"`  // of a redirect
	Successes uint64   `cbor:"10,keyasint,omitempty"` // of the activity on the node since this failure

	Node string `cbor:"-"`
}

// A Report holds one node's outcomes by alias.
type Report map[string][]Outcome

// A Tracker stores the latest outcomes at each upstream. It is safe for concurrent use.
type Tracker struct {
	start     time.Time
	upstreams sync.Map // *history by alias
	size      atomic.Int64
	pruned    atomic.Int64 // time of the last prune
}

// A history holds the outcomes at one upstream. Its times are in ms since Tracker.start.
type history struct {
	since  int64 // the upstream's last change
	latest atomic.Int64
	of     [activities]series
}

type series struct {
	count     atomic.Uint64
	successes [window]atomic.Int64 // time<<userBits | user

	mu       sync.Mutex
	failures []Outcome // oldest first; Age holds the time, and Successes the count at that time
}

// NewTracker returns an empty Tracker.
func NewTracker() *Tracker { return &Tracker{start: time.Now()} }

// clock never returns 0, which marks an unused slot.
func (t *Tracker) clock(at time.Time) int64 { return max(at.Sub(t.start).Milliseconds(), 0) + 1 }

// Message records the outcome of a client's message. After an upstream's first message, it neither
// allocates nor locks for a success. It never waits.
func (t *Tracker) Message(m *exchange.Message) {
	if m.Message == nil || m.Request == nil || m.Repeated || m.Cached || m.Continued || m.Unfinished || m.Outcome.FallsBack {
		return
	}
	alias, o := m.Server, Outcome{User: hash(m.Request.Caller.Principal.Subject)}
	switch m.Method() {
	case mcp.ToolsCall, mcp.PromptsGet, mcp.ResourcesRead:
		t.trackDenial(m, o.User)
	case mcp.Initialize:
		o.Activity = Connections
	case mcp.ToolsList:
		o.Activity = Lists
	case mcp.Discover:
		if m.Outcome.Cause == callcause.RPCError { // a legacy server rejects the method
			return
		}
		alias, o.Activity = cmp.Or(alias, m.Request.Alias), Connections
	default:
		return
	}
	if result := &m.Outcome; result.Result != exchange.OK {
		if !isEvidence(result) {
			return
		}
		o.Cause, o.Status, o.Reason, o.Tool = cmp.Or(result.Cause, callcause.Internal), result.UpstreamStatus, result.Error, hash(m.Item)
		if len(result.Redirect) <= maxReason {
			o.Target = result.Redirect
		}
	}
	t.add(alias, m.Began, m.Began.Add(m.Took), o)
}

// isEvidence reports whether a failure can show that an upstream is unusable. Unknown causes do.
func isEvidence(o *exchange.Outcome) bool {
	if o.IsDenial() || (&callcause.Call{Outcome: o.Result.String(), Reason: o.Error, Cause: o.Cause}).Unlisted() { // the listing reports its own failure
		return false
	}
	switch o.Cause {
	case callcause.Disabled, callcause.NodeLost, callcause.NoMemory:
		return false
	case callcause.Unavailable: // the cluster's own failures are reported as such
		return !slices.Contains([]fault.Kind{fault.NoLeader, fault.Stale, fault.Fenced, fault.Conflict}, fault.Parse(o.Error))
	}
	return o.IsError() || o.Abandoned || o.Cause == callcause.LoginRequired
}

// Account records the outcome of a login or a refresh. failure is "" for a success. own is set if the
// failure can be specific to the user.
func (t *Tracker) Account(alias string, user record.Principal, refresh bool, failure string, own bool) {
	o := Outcome{Activity: Logins, User: hash(user.Subject), Reason: safetext.Truncate(failure, maxReason, "")}
	if refresh {
		o.Activity = Refreshes
	}
	switch {
	case failure != "" && own:
		o.Cause = callcause.LoginRequired
	case failure != "":
		o.Cause = callcause.CredentialUnusable
	}
	t.add(alias, time.Now(), time.Now(), o)
}

func (t *Tracker) add(alias string, began, ended time.Time, o Outcome) {
	now := t.clock(ended)
	h := t.historyOf(alias, now)
	if h == nil || t.clock(began) < h.since {
		return
	}
	h.latest.Store(now)
	s := &h.of[o.Activity]
	if o.Cause == "" {
		s.successes[s.count.Add(1)%window].Store(now<<userBits | int64(o.User))
		return
	}
	if !s.mu.TryLock() { // concurrent failures are sampled
		return
	}
	defer s.mu.Unlock()
	if n := len(s.failures); n > 0 {
		if last := &s.failures[n-1]; last.User == o.User && now-last.Age < time.Minute.Milliseconds() {
			o.Run = last.Run + now - last.Age
		}
	}
	if len(s.failures) == window {
		i := s.evictedBy(o.User)
		s.failures = slices.Delete(s.failures, i, i+1)
	}
	o.Age, o.Successes = now, s.count.Load()
	s.failures = append(s.failures, o)
}

// evictedBy returns the index of the failure that a new failure of user replaces. A user who has most of the
// failures cannot evict those of other users.
func (s *series) evictedBy(user uint32) int {
	oldest, count := 0, 0
	for i, o := range slices.Backward(s.failures) {
		if o.User == user {
			oldest, count = i, count+1
		}
	}
	if count <= window/2 {
		return 0
	}
	return oldest
}

// historyOf returns the history of an upstream, or nil if there is no room for it.
func (t *Tracker) historyOf(alias string, now int64) *history {
	if alias == "" {
		return nil
	}
	h, ok := t.upstreams.Load(alias)
	if ok {
		return h.(*history)
	}
	if last := t.pruned.Load(); now-last > time.Minute.Milliseconds() && t.pruned.CompareAndSwap(last, now) {
		for alias, h := range t.upstreams.Range {
			if h := h.(*history); now-max(h.latest.Load(), h.since) > maxAge.Milliseconds() && t.upstreams.CompareAndDelete(alias, h) {
				t.size.Add(-1)
			}
		}
	}
	if t.size.Load() >= maxUpstreams {
		return nil
	}
	if h, ok = t.upstreams.LoadOrStore(strings.Clone(alias), new(history)); !ok { // alias can point into a request
		t.size.Add(1)
	}
	return h.(*history)
}

// Reset discards the outcomes at an upstream that has changed, including those of requests in flight.
func (t *Tracker) Reset(alias string) {
	if old, ok := t.upstreams.Load(alias); ok {
		t.upstreams.CompareAndSwap(alias, old, &history{since: t.clock(time.Now())})
	}
}

// Report returns the outcomes at the given upstreams. Without aliases, it returns the upstreams that have
// a recent failure, and omits their outcomes.
func (t *Tracker) Report(aliases []string) Report {
	r, now := make(Report), t.clock(time.Now())
	for _, alias := range aliases {
		if h, ok := t.upstreams.Load(alias); ok {
			r[alias] = h.(*history).outcomes(now)
		}
	}
	if len(aliases) == 0 {
		for alias, h := range t.upstreams.Range {
			if h.(*history).failedAfter(now - quietAfter.Milliseconds()) {
				r[alias.(string)] = nil
			}
		}
	}
	return r
}

func (h *history) failedAfter(at int64) (failed bool) {
	for a := range activities {
		s := &h.of[a]
		s.mu.Lock()
		failed = failed || len(s.failures) > 0 && s.failures[len(s.failures)-1].Age > at
		s.mu.Unlock()
	}
	return failed
}

func (h *history) outcomes(now int64) (list []Outcome) {
	for a := range activities {
		s := &h.of[a]
		for i := range s.successes {
			if v := s.successes[i].Load(); v != 0 {
				list = append(list, Outcome{Activity: a, Age: v >> userBits, User: uint32(v & (1<<userBits - 1))})
			}
		}
		s.mu.Lock()
		for _, o := range s.failures {
			o.Successes = s.count.Load() - o.Successes
			list = append(list, o)
		}
		s.mu.Unlock()
	}
	for i := range list {
		list[i].Age = now - list[i].Age
	}
	return slices.DeleteFunc(list, func(o Outcome) bool { return o.Age > maxAge.Milliseconds() })
}

// hash returns userBits bits of the FNV-1a hash of s. All nodes must compute the same value.
func hash(s string) uint32 {
	h := uint32(2166136261)
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * 16777619
	}
	return h & (1<<userBits - 1)
}
