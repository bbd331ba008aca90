package capacity

import (
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// A Limit names a resource that callers share, as errors, the alarm and docs/reference/overload.md do.
type Limit string

// The shared limits.
const (
	Requests            Limit = "requests in flight"
	ControlMessages     Limit = "control messages"
	Continuations       Limit = "continued calls"
	Streams             Limit = "open streams"
	ClientConnections   Limit = "client connections"
	AdminConnections    Limit = "admin connections"
	UpstreamConnections Limit = "upstream connections"
	Dials               Limit = "connection attempts"
	PoolSlots           Limit = "pool slots"
	Processes           Limit = "processes" // the leader counts them for the cluster, so they have no Limiter
	ForwardedCalls      Limit = "forwarded calls"
	ForwardedStreams    Limit = "forwarded streams"
	ForwardedInputs     Limit = "forwarded input requests"
	ForwardedPosts      Limit = "forwarded HTTP+SSE messages"
	Checks              Limit = "external checks"
	Refreshes           Limit = "token refreshes"
	RequestMemory       Limit = "memory for requests"
	MediumResultMemory  Limit = "memory for medium results"
	LargeResultMemory   Limit = "memory for large results"
	InputMemory         Limit = "memory for input requests"
	ResumptionMemory    Limit = "memory for resumable streams"
)

// Limits lists every shared limit. The isolation test requires a load for each.
var Limits = []Limit{
	Requests, ControlMessages, Continuations, Streams, ClientConnections, AdminConnections, UpstreamConnections, Dials, PoolSlots,
	Processes, ForwardedCalls, ForwardedStreams, ForwardedInputs, ForwardedPosts, Checks, Refreshes,
	RequestMemory, MediumResultMemory, LargeResultMemory, InputMemory, ResumptionMemory,
}

func (l Limit) inBytes() bool {
	switch l {
	case RequestMemory, MediumResultMemory, LargeResultMemory, InputMemory, ResumptionMemory:
		return true
	}
	return false
}

// amount formats n units of l.
func (l Limit) amount(n int64) string {
	if l.inBytes() {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprint(n)
}

// RetryHint starts the hint of every rejection at a limit.
const RetryHint = "the request did not run; try again in 1 s"

const mayHaveRun = "the call may have been executed; check whether it took effect before you retry"

// rejection returns the error for a holder whose share of l is in use. It names no other holder.
func (l Limit) rejection() *fault.Error {
	err := fault.New(fault.Overloaded, "this node has no room for the request within its limit on %s", l).WithHint(RetryHint).After(time.Second)
	if l.inBytes() {
		return err.WithDetail(callcause.Detail, callcause.NoMemory)
	}
	return err
}

// userRejection returns the error for a user who has reached the maximum n of one user.
func (l Limit) userRejection(n int64) *fault.Error {
	err := fault.New(fault.Quota, "you already have the maximum of %d %s on this node", n, l)
	if l.inBytes() {
		err = fault.New(fault.Quota, "your in-flight requests on this node already use the maximum of %s", l.amount(n))
	}
	return err.WithHint(RetryHint + ", or when earlier requests have ended").After(time.Second)
}
