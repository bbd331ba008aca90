package record

import (
	"slices"
	"strings"
	"time"
)

// A UsageMode selects what usage history records.
type UsageMode string

const (
	UsageDefault UsageMode = ""       // UsageUsers if calls are audited, and UsageTotals otherwise; see TotalsByDefault
	UsageUsers   UsageMode = "users"  // calls by user, client and tool
	UsageTotals  UsageMode = "totals" // calls by tool
	UsageOff     UsageMode = "off"
)

// UsageMode returns the mode in effect, which is never UsageDefault.
func (s *AuditSettings) UsageMode() UsageMode {
	switch {
	case s.Usage != UsageDefault:
		return s.Usage
	case s.Calls && !s.TotalsByDefault:
		return UsageUsers
	}
	return UsageTotals
}

// A Day is a date in UTC, as the number of days since 1970-01-01.
type Day uint16

const secondsPerDay = 24 * 60 * 60

// DayOf returns the day that contains t.
func DayOf(t time.Time) Day { return Day(max(t.Unix(), 0) / secondsPerDay) }

// Time returns the start of d.
func (d Day) Time() time.Time { return time.Unix(int64(d)*secondsPerDay, 0).UTC() }

func (d Day) String() string { return d.Time().Format(time.DateOnly) }

// Month returns the first day of the month that is offset months after the month of d.
func (d Day) Month(offset int) Day {
	t := d.Time()
	return DayOf(t.AddDate(0, offset, 1-t.Day()))
}

// Placeholders in usage history. No other user, token, server or item starts with a parenthesis.
const (
	UsageErased    = "(erased)"    // users whose history was erased
	UsageAnonymous = "(anonymous)" // users in the mode UsageTotals
	UsageOther     = "(other)"     // users or items beyond a limit
	UsageUnknown   = "(unknown)"   // servers or tools that the catalog does not list
	UsageStatic    = "(static)"    // a token from a node's configuration

	UsagePrompts       = "(prompts)"
	UsageResources     = "(resources)"
	UsageSubscriptions = "(subscriptions)"
	UsageExtensions    = "(extensions)" // methods that MCP does not define
)

// IsUsagePlaceholder reports whether name has the form of a placeholder.
func IsUsagePlaceholder(name string) bool { return strings.HasPrefix(name, "(") }

// Limits on a UserUsage, which keep it within MaxBytes.
const (
	MaxUsageRows       = 1000
	MaxUsageRowBytes   = 64 << 10 // of the names in all rows
	MaxUsageGroupBytes = 16 << 10 // of Groups and ScopeResources
)

// UsageCounts are the counters of some calls. A call is in at most one of Errors, Denied and Other.
type UsageCounts struct {
	Calls    uint64 `cbor:"1,keyasint,omitempty"`
	Errors   uint64 `cbor:"2,keyasint,omitempty"` // the tool or its server failed
	Denied   uint64 `cbor:"3,keyasint,omitempty"` // by a policy
	Other    uint64 `cbor:"4,keyasint,omitempty"` // invalid, canceled, or without a connected account
	Micros   uint64 `cbor:"5,keyasint,omitempty"` // duration of the calls that are in neither Denied nor Other
	LastUsed Day    `cbor:"6,keyasint,omitempty"` // of a call that the access rules allowed; 0 if none
}

// Add adds other to c.
func (c *UsageCounts) Add(other *UsageCounts) {
	c.Calls += other.Calls
	c.Errors += other.Errors
	c.Denied += other.Denied
	c.Other += other.Other
	c.Micros += other.Micros
	c.LastUsed = max(c.LastUsed, other.LastUsed)
}

// A UserUsage holds the calls of one user in one month. Calls without a user have a record for each
// server, whose User has a placeholder as its issuer and the server as its subject.
type UserUsage struct {
	Month          Day       `cbor:"1,keyasint,omitempty"` // set when applied
	User           Principal `cbor:"2,keyasint"`
	Groups         []string  `cbor:"3,keyasint,omitempty"` // all that were seen, sorted
	ScopeResources []string  `cbor:"4,keyasint,omitempty"` // that qualify short scopes, sorted
	Rows           UsageRows `cbor:"5,keyasint"`
	GroupsVary     bool      `cbor:"6,keyasint,omitempty"` // some JWT had only a part of Groups
}

// Attributed reports whether u belongs to a user.
func (u *UserUsage) Attributed() bool { return !IsUsagePlaceholder(u.User.Issuer) }

// AddGroups adds groups and scope resources to u. If they exceed the limit, it adds nothing and
// returns false.
func (u *UserUsage) AddGroups(groups, resources []string) bool {
	size := 0
	union := func(a, b []string) []string {
		all := slices.Concat(a, b)
		slices.Sort(all)
		all = slices.Compact(all)
		for _, name := range all {
			size += len(name) + 2
		}
		return all
	}
	groups, resources = union(u.Groups, groups), union(u.ScopeResources, resources)
	if size > MaxUsageGroupBytes {
		return false
	}
	u.Groups, u.ScopeResources = groups, resources
	return true
}

// Validate reports every error in u.
func (u *UserUsage) Validate() error {
	p := problems{noun: "usage"}
	p.principal("user", u.User)
	for i := range u.Rows {
		p.text("rows.server", u.Rows[i].Server, MaxName, true)
	}
	return p.err()
}

// A ServerUsage holds the calls to one server on one day.
type ServerUsage struct {
	Day    Day         `cbor:"1,keyasint"`
	Server string      `cbor:"2,keyasint"`
	Counts UsageCounts `cbor:"3,keyasint"`
}

// Reasons for a UsageGap.
const (
	GapStopped = "stopped" // a node crashed, or stopped while it could not commit
	GapDropped = "dropped" // the outcome of a commit stayed unknown
	GapRemoved = "removed" // a node left the cluster
	GapRestore = "restore"
	GapOff     = "off"
)

// A UsageGap is a period from which calls can be missing.
type UsageGap struct {
	From   LogTime `cbor:"1,keyasint"`
	To     LogTime `cbor:"2,keyasint"`
	Reason string  `cbor:"3,keyasint"`
	Node   string  `cbor:"4,keyasint,omitempty"` // "" for all nodes
}

// UsageHistory summarizes all usage records.
type UsageHistory struct {
	Since    LogTime    `cbor:"1,keyasint,omitempty"` // when counting began; 0 before the first commit
	Floor    LogTime    `cbor:"2,keyasint,omitempty"` // earlier records or gaps were removed
	OffSince LogTime    `cbor:"3,keyasint,omitempty"` // 0 unless the mode is UsageOff
	Gaps     []UsageGap `cbor:"4,keyasint,omitempty"`
	Months   []Day      `cbor:"5,keyasint,omitempty"` // that can have records, sorted
	Bytes    uint64     `cbor:"6,keyasint,omitempty"` // of all UserUsage and ServerUsage records, with their keys
}

// ToolAges records since when a server has listed each of its tools.
type ToolAges struct {
	Server string         `cbor:"1,keyasint"`
	Listed map[uint32]Day `cbor:"2,keyasint,omitempty"` // by the CRC-32 of the tool's name
}
