package usage

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

const (
	maxCounters = 100_000 // in memory; further calls lose their user, so the catalog limits their counters
	maxToolName = 256     // in bytes
)

// A tally holds the counts that are not yet part of a command.
type tally struct {
	from     time.Time // of the first count; zero if there is none
	counters map[counterKey]*record.UsageCounts
	callers  map[callerKey]*caller
	tokens   map[string]record.Day
}

func newTally() tally {
	return tally{counters: make(map[counterKey]*record.UsageCounts), callers: make(map[callerKey]*caller), tokens: make(map[string]record.Day)}
}

type counterKey struct {
	callerKey
	record.UsageTarget
}

type callerKey struct {
	digest exchange.CallerKey
	day    record.Day
	name   string // of the API token, or a placeholder for the user
}

// A caller holds the attributes that all counters with one callerKey share.
type caller struct {
	record.UserUsage
	client record.UsageClient
}

// Count counts a message that has ended, if it ends a call. It does no I/O, and allocates only for a
// caller's first call to a target since the last commit.
func (r *Recorder) Count(m *exchange.Message) {
	mode := r.mode()
	if mode == record.UsageOff || m.Request == nil || m.Request.Caller.Principal.Subject == "" {
		return
	}
	c, item := &m.Request.Caller, itemOf(m)
	if item == "" && c.Token == "" {
		return
	}
	day := record.DayOf(m.Began.Add(m.Took))
	key := counterKey{callerKey{day: day, name: record.UsageAnonymous}, record.UsageTarget{Server: m.Server, Item: item}}
	if mode == record.UsageUsers {
		key.digest, key.name = c.Key(), c.Token
	}
	if m.Request.Alias != m.Server {
		key.Via = m.Request.Alias
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.countToken(c.Token, day); item == "" {
		return
	}
	counts := r.tally.counters[key]
	if counts == nil {
		key.UsageTarget = r.listed(key.UsageTarget, m)
		counts = r.counter(key, c)
	}
	if isUse(m.Outcome, key.Item) {
		counts.LastUsed = day
	}
	if !m.Unfinished && !m.Continued {
		addOutcome(counts, m)
	}
}

// CountToken records that the named API token was presented. It ignores an empty name.
func (r *Recorder) CountToken(name string) {
	if name == "" || r.mode() == record.UsageOff {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.countToken(name, record.DayOf(time.Now()))
}

// countToken causes at most one commit for each token and day. r.mu must be held.
func (r *Recorder) countToken(name string, day record.Day) {
	if name != "" && r.tokenDays[name] < day {
		r.tokenDays[name], r.tally.tokens[name] = day, day
		r.grew()
		wait.Wake(r.grown) // see hasExpiringToken
	}
}

var protocolMethods = mcp.Methods()

// itemOf returns the item under which m counts, or "" if m is not a call.
func itemOf(m *exchange.Message) string {
	if m.Message == nil || m.Repeated || m.CountedElsewhere || m.Server == "" && m.Outcome.Result != exchange.Refused { // such as a search
		return ""
	}
	switch method := m.Method(); {
	case method == mcp.ToolsCall && (m.Item == "" || record.IsUsagePlaceholder(m.Item)):
		return record.UsageUnknown
	case method == mcp.ToolsCall:
		return m.Item
	case method == mcp.PromptsGet:
		return record.UsagePrompts
	case method == mcp.ResourcesRead, method == mcp.SkillsGet:
		return record.UsageResources
	case method == mcp.ResourcesSub, method == mcp.SubscriptionsListen && m.Item != "":
		return record.UsageSubscriptions
	case m.Server != "" && m.Item == "" && method != "" && !slices.Contains(protocolMethods, method):
		return record.UsageExtensions
	}
	return ""
}

// listed replaces the names that no server lists, so that clients cannot create rows.
func (r *Recorder) listed(t record.UsageTarget, m *exchange.Message) record.UsageTarget {
	listing, ok := r.snapshot().LastListing(t.Server)
	exists := m.Outcome.Cause == callcause.Disabled || m.Outcome.Cause == callcause.NotListed
	switch {
	case !ok && !m.Private && (m.Outcome.Result == exchange.Refused && !exists || record.ValidAlias(t.Server) != nil):
		return record.UsageTarget{Server: record.UsageUnknown, Item: record.UsageUnknown}
	case record.IsUsagePlaceholder(t.Item):
	case !m.Private && (!ok || listing.Tool(t.Item) == nil):
		t.Item = record.UsageUnknown
	case len(t.Item) > maxToolName:
		t.Item = record.UsageOther
	}
	return t
}

// counter returns the counts for key, which it creates if necessary. r.mu must be held.
func (r *Recorder) counter(key counterKey, c *exchange.Caller) *record.UsageCounts {
	t := &r.tally
	if len(t.counters) >= maxCounters && key.name != record.UsageAnonymous {
		key.callerKey = callerKey{day: key.day, name: record.UsageOther}
	}
	if t.callers[key.callerKey] == nil {
		t.callers[key.callerKey] = newCaller(key.name, c)
	}
	if t.counters[key] == nil { // the names can point into the request's buffer
		key.Via, key.Server, key.Item = strings.Clone(key.Via), strings.Clone(key.Server), strings.Clone(key.Item)
		t.counters[key] = new(record.UsageCounts)
		r.grew()
	}
	return t.counters[key]
}

func newCaller(name string, c *exchange.Caller) *caller {
	if record.IsUsagePlaceholder(name) {
		return &caller{User: placeholderUser(name)}
	}
	out := &caller{User: c.Principal, Groups: record.JoinGroups(c.Groups, c.GroupsUnknown), ScopeResources: c.ScopeResources}
	if c.Method != auth.MethodJWT {
		out.client.Token = cmp.Or(c.Token, record.UsageStatic)
		return out
	}
	out.client.Scopes = strings.Join(slices.Sorted(slices.Values(c.Scopes)), " ")
	if !c.SelfReported {
		out.client.Client = c.ClientID
	}
	return out
}

func placeholderUser(name string) record.Principal {
	return record.Principal{Issuer: name, Subject: name}
}

// isUse reports whether the access rules allowed a call to an item that exists.
func isUse(o exchange.Outcome, item string) bool {
	switch o.Denial {
	case exchange.NotDenied, exchange.DeniedRateLimit, exchange.DeniedGuardrail, exchange.DeniedApproval:
		return item != record.UsageUnknown || o.Result == exchange.OK
	default:
		return false
	}
}

func addOutcome(c *record.UsageCounts, m *exchange.Message) {
	c.Calls++
	switch o := m.Outcome; {
	case o.IsDenial():
		c.Denied++
		return
	case o.IsError():
		c.Errors++
	case o.Result != exchange.OK:
		c.Other++
		return
	}
	c.Micros += uint64(max(m.Took.Microseconds(), 0))
}
