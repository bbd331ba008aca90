package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// MaxUsageRows limits the rows of a [UsageReport], and the items of an [UnusedReport].
const MaxUsageRows = 50_000

// UsageRequest reads totals of calls. Its period is rounded outward to whole days in UTC, or to whole
// months if the report depends on tools or users.
type UsageRequest struct {
	ReadOptions

	// A month in UTC, such as `2026-11`. The default is the current month.
	Month string `query:"month"`

	Since  string `query:"since"`                        // in place of Month: the first day, as 2026-11-05, or a duration before now, as 30d
	Until  string `query:"until"`                        // with Since: the last day; the default is today
	By     string `query:"by"`                           // comma-separated: server (the default), tool, user, group, client, day or month
	Server string `query:"server"`                       // only this upstream
	User   string `query:"user"`                         // only this user
	Group  string `query:"group"`                        // only the users who had this group during the month
	Limit  uint64 `query:"limit" schema:"maximum=50000"` // only the first rows; without it, more than MaxUsageRows rows are an error
}

// A UsageReport is the response to [UsageRequest].
type UsageReport struct {
	By       []string      `json:"by"`
	Items    []UsageRow    `json:"items"`             // by date, and then by descending calls
	Omitted  int           `json:"omitted,omitempty"` // rows beyond the limit
	Total    UsageCounts   `json:"total"`
	Coverage UsageCoverage `json:"coverage"`
}

// A UsageRow has the fields that [UsageRequest.By] names. A value in parentheses is a placeholder.
type UsageRow struct {
	Day        string `json:"day,omitempty" schema:"format=date"`
	Month      string `json:"month,omitempty"`
	Server     string `json:"server,omitempty"` // also set with Tool
	Tool       string `json:"tool,omitempty"`   // as the server names it
	User       string `json:"user,omitempty"`   // user:ISSUER#SUBJECT
	Group      string `json:"group,omitempty"`  // group:ISSUER#NAME
	Client     string `json:"client,omitempty"` // an OAuth client ID, or token/NAME
	ClientName string `json:"client_name,omitempty"`
	UsageCounts
}

// UsageCounts are the counters of some calls. A call is in at most one of Errors, Denied and Other.
type UsageCounts struct {
	Calls    uint64  `json:"calls"`
	Errors   uint64  `json:"errors"`          // the tool or its server failed
	Denied   uint64  `json:"denied"`          // by a policy
	Other    uint64  `json:"other"`           // invalid, canceled, or without a connected account
	Users    uint64  `json:"users,omitempty"` // only for whole months, and with the permission users.read
	Mean     float64 `json:"mean_ms"`         // of the calls that are in neither Denied nor Other
	LastUsed string  `json:"last_used,omitempty" schema:"format=date"`
}

// UsageCoverage states which calls a report includes.
type UsageCoverage struct {
	From          Time       `json:"from"`
	To            Time       `json:"to"` // exclusive
	RecordedSince Time       `json:"recorded_since"`
	Mode          string     `json:"mode" enum:"users,totals,off"` // users, totals or off
	Gaps          []UsageGap `json:"gaps,omitempty"`
	Missing       []string   `json:"missing,omitempty"` // nodes that could not commit their latest counts
	Summary       string     `json:"summary"`           // the same in sentences
}

// A UsageGap is a period from which calls can be missing.
type UsageGap struct {
	From   Time   `json:"from"`
	To     Time   `json:"to"`
	Reason string `json:"reason" enum:"stopped,dropped,removed,restore,off"` // stopped, dropped, removed, restore or off
	Node   string `json:"node,omitempty"`
}

// UnusedRequest finds the objects that had no use in a window that ends now.
type UnusedRequest struct {
	ReadOptions
	Window Duration `query:"window" schema:"required"` // a duration of at most 393 days, such as `1440h`
}

// An UnusedReport is the response to [UnusedRequest].
type UnusedReport struct {
	Kinds      []UnusedKind  `json:"kinds"` // that the caller is allowed to see
	Items      []UnusedItem  `json:"items"` // every object without a recorded use
	Omitted    int           `json:"omitted,omitempty"`
	Conclusive bool          `json:"conclusive"` // the history covers the window, and no item is unknown
	Coverage   UsageCoverage `json:"coverage"`
}

// An UnusedKind counts the objects of one kind.
type UnusedKind struct {
	Kind    string `json:"kind" enum:"server,tool,grant,token"` // server, tool, grant or token
	Total   int    `json:"total"`
	Used    int    `json:"used"`
	Unused  int    `json:"unused"`
	Unknown int    `json:"unknown"`
}

// Values of [UnusedItem.Status].
const (
	UseNone         = "unused"
	UseUnknown      = "unknown"       // the history could lack a use
	UseNew          = "new"           // the object is not older than the window
	UseNotEvaluated = "not_evaluated" // a grant for the admin API
)

// An UnusedItem is an object without a recorded use in the window.
type UnusedItem struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`              // for a grant, its role
	Subject  string `json:"subject,omitempty"` // of a grant
	Status   string `json:"status" enum:"unused,unknown,new,not_evaluated"`
	Note     string `json:"note,omitempty"`
	LastUsed string `json:"last_used,omitempty" schema:"format=date"` // not known for grants
}

// An Impact lists the recorded uses that are allowed now, but not after a plan.
type Impact struct {
	Lost         []ImpactItem  `json:"lost"`
	Undetermined []ImpactItem  `json:"undetermined"`
	NotEvaluated []string      `json:"not_evaluated,omitempty"` // changed objects that can also stop calls, or remove admin API permissions
	Partial      bool          `json:"partial,omitempty"`       // the evaluation reached a limit on time or size
	Coverage     UsageCoverage `json:"coverage"`
}

// An ImpactItem describes the users who lose one tool for one reason.
type ImpactItem struct {
	Name     string   `json:"name"` // as listed at /mcp, or the server and a placeholder
	Server   string   `json:"server"`
	Tool     string   `json:"tool"`
	Via      string   `json:"via,omitempty"` // a virtual server
	Reason   string   `json:"reason"`
	Users    int      `json:"users"`    // 0 if the calls were recorded without users
	Subjects []string `json:"subjects"` // at most 100 of the users
	Calls    uint64   `json:"calls"`    // since the start of the window's first month
	LastUsed string   `json:"last_used" schema:"format=date"`
}

func (*UsageRequest) About() Resource  { return some(record.PatternUpstream) }
func (*UnusedRequest) About() Resource { return some(record.PatternUpstream) }
