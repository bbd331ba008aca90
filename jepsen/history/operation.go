// Package history is what a run leaves behind: one JSONL file of operations per
// client, one of faults, and a description of the run. The checkers work on these
// files alone, so that a run can be checked again, by others, and with checkers
// that did not exist yet.
//
//	DIR/run.json         what was run: seed, command, versions, configuration
//	DIR/faults.jsonl     what was done to the cluster, and the proof that it was
//	DIR/clients/*.jsonl  what each client asked and was told
//
// An operation is written when its client knows how it ended, or gives it up. One
// whose outcome nobody knows has no return: it may take effect at any later time.
package history

import (
	"sync/atomic"
	"time"
)

// Operations that clients do, by workload.
const (
	Register   = "register"   // registry: create an entry, or replace the one of IfRevision
	Unregister = "unregister" // registry
	Find       = "find"       // registry: read one entry
	List       = "list"       // registry: read all entries with the prefix Key

	Increment = "increment" // exactly once: a compare-and-set of the counter Key from Expect to Value
	Retry     = "retry"     // exactly once: the increment of the same Request, sent again elsewhere
	Misuse    = "misuse"    // exactly once: the Idempotency-Key of Request with another body

	Acquire = "acquire" // claims: own Key; the revision is the fencing token
	Release = "release" // claims
	Fenced  = "fenced"  // claims: a write to the fenced store outside, with token IfRevision

	Initialize = "initialize" // sessions: Key is the name that the harness gives the session
	Use        = "use"        // sessions: any request in it
	Foreign    = "foreign"    // sessions: a request in it by another principal
	End        = "end"        // sessions

	Issue   = "issue"   // tokens: Key is its name
	Present = "present" // tokens: any request with it
	Revoke  = "revoke"  // tokens

	IssueExpiring   = "issue-expiring"   // expiry: the token Key, which lasts for Limit
	PresentExpiring = "present-expiring" // expiry: a request with it, at the MCP port if Method is set

	Call   = "call"   // tools: a tool call; Key names it
	Stream = "stream" // tools: a call that reports progress, resumed through other nodes when its stream breaks

	Append = "append" // files: the user Value adds the note Key; Result lists all notes in that user's file

	Listen = "listen" // news: Steps is what the stream of the session Key brought, through Hops connections

	Login     = "login"      // logins: the user Key connects an account
	WhoAmI    = "whoami"     // logins: a call by the user Key; Result is the user whose token the server received
	LoginLost = "login-lost" // logins: a linearizable read shows that the user Key has to log in again
	Refreshed = "refreshed"  // by the provider: it received the refresh token Value of the user Key

	Apply  = "apply"  // apply: a switch to the configuration Key
	Probe  = "probe"  // apply: the call Key to the upstream Value, which only the configuration Expect allows; neither does if Expect is empty
	Export = "export" // apply: Result is the configuration that a node exported, or the documents if they match neither

	Refund       = "refund"        // approvals: a call with the argument Key; Approval is set if the call was held
	Allow        = "allow"         // approvals: a decision on Approval, which showed the argument Key
	Deny         = "deny"          // approvals: like Allow
	ShowApproval = "show-approval" // approvals: a linearizable read of Approval; Key is its argument, and Result is its decision

	Pay = "pay" // retries: a call with the argument Key, which must run only once

	Fetch   = "fetch"   // taints: a call that taints the caller of the round Value
	Send    = "send"    // taints: the call Key in the round Value, which a tainted caller is not allowed to make
	Untaint = "untaint" // taints: a removal of the taints of the principal Key

	StartTask  = "start-task"   // tasks: the call Key; Task is set if the node returned a task
	GetTask    = "tasks/get"    // tasks: a read of Task; Value is its status, and Result is its result or its error
	CancelTask = "tasks/cancel" // tasks

	Point   = "point"   // recovery: a node says that at Index its digest is Value
	Backup  = "backup"  // recovery: a backup was taken at Index
	Restore = "restore" // recovery: the state of Index was made anew from the archive, with digest Value

	Executed = "executed" // by the upstream itself: it has carried out the call Key
	Granted  = "granted"  // by the upstream itself: it has given a node the access token Key
	Arrived  = "arrived"  // by the upstream itself: it received a call with the argument Key; Value is the operation that sends such calls
)

// Workloads whose checkers require that a run has checked something.
const (
	Approvals = "approvals"
	Retries   = "retries"
	Taints    = "taints"
	Tasks     = "tasks"
)

// Workloads that run only during a tenant fault, at the node of that fault.
const (
	HTTPBystander  = "bystander-http"  // calls the HTTP upstream
	StdioBystander = "bystander-stdio" // calls its own process of the same stdio upstream
	NewBystander   = "bystander-new"   // makes the first call of a new user to that upstream
)

// Configurations between which the apply workload alternates.
const (
	ConfigA = "A"
	ConfigB = "B"
)

// AccessLife is how long an access token of the harness is good.
const AccessLife = 5 * time.Second

// BadAccessToken is the upstream's response to an expired or unknown access token.
const BadAccessToken = "no good access token"

// TaskRetention is how long the nodes retain a task after its end.
const TaskRetention = time.Hour

// Ends of an operation.
const (
	OK       = "ok"
	Rejected = "rejected"  // an answer: the state machine or the protocol refused it
	Refused  = "refused"   // nothing was done and nothing will be
	Unknown  = "unknown"   // it may take effect at any time, or never
	Wrong    = "defective" // an answer that no well-behaved node gives
)

// An Operation is what a client asked and what it was told. Times are of the
// harness: nanoseconds since the start of the run, none given twice.
type Operation struct {
	Client   string `json:"client"`
	Node     string `json:"node"`
	Workload string `json:"workload"`
	Do       string `json:"do"`
	Key      string `json:"key,omitempty"`

	Method     string `json:"method,omitempty"` // HTTP method of a request in a session
	Value      string `json:"value,omitempty"`
	Expect     string `json:"expect,omitempty"`
	IfRevision uint64 `json:"if_revision,omitempty"`
	Request    string `json:"request,omitempty"` // its Idempotency-Key
	Mode       string `json:"mode,omitempty"`    // of a read: linearizable, bounded, any
	MinIndex   uint64 `json:"min_index,omitempty"`
	Limit      int64  `json:"limit_ms,omitempty"` // of staleness, or of a token's life

	Call   int64  `json:"call"`
	Return int64  `json:"return,omitempty"` // 0: unknown
	Ended  int64  `json:"ended"`            // when the client went on
	End    string `json:"end"`
	Error  string `json:"error,omitempty"` // kind of fault, or reason of an MCP error
	Text   string `json:"text,omitempty"`  // for people
	Status int    `json:"status,omitempty"`

	Index     uint64 `json:"index,omitempty"`
	Timeline  string `json:"timeline,omitempty"`
	Revision  uint64 `json:"revision,omitempty"`
	LogTime   int64  `json:"log_time,omitempty"` // ms
	Replayed  bool   `json:"replayed,omitempty"`
	Staleness int64  `json:"staleness_ms,omitempty"`
	Items     []Item `json:"items,omitempty"`

	Result     string   `json:"result,omitempty"`     // of a tool call: whose it is; of a session's GET: the start of the stream
	Approval   string   `json:"approval,omitempty"`   // its ID
	Task       string   `json:"task,omitempty"`       // its ID
	Steps      []int    `json:"steps,omitempty"`      // progress that a stream brought, in order
	Events     []string `json:"events,omitempty"`     // ids that the events of a stream had, in order
	Hops       int      `json:"hops,omitempty"`       // times that a stream was resumed
	Subscribed bool     `json:"subscribed,omitempty"` // to what the server of the news counts
	Updates    int      `json:"updates,omitempty"`    // that it was told of
	GaveUp     bool     `json:"gave_up,omitempty"`    // the client of a tool call did not wait any longer
}

// Writes reports whether o changes, or means to change, an entry of the registry.
func (o *Operation) Writes() bool {
	switch o.Do {
	case Register, Unregister, Increment, Retry, Acquire, Release:
		return true
	}
	return false
}

// An Item is an entry that a read found.
type Item struct {
	Key      string `json:"key"`
	Value    string `json:"value"`
	Revision uint64 `json:"revision"`
}

// A Clock gives the times of a run. Any goroutine may read it.
type Clock struct {
	start time.Time
	last  atomic.Int64
}

// NewClock starts at 0.
func NewClock() *Clock { return ClockSince(time.Now()) }

// ClockSince is the clock that began at start, for another process of the run.
func ClockSince(start time.Time) *Clock { return &Clock{start: start} }

// Start is when it began.
func (c *Clock) Start() time.Time { return c.start }

// Now is the time since the start, and more than any it gave before.
func (c *Clock) Now() int64 {
	now := int64(time.Since(c.start))
	for {
		last := c.last.Load()
		next := max(now, last+1)
		if c.last.CompareAndSwap(last, next) {
			return next
		}
	}
}
