package auditsink

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Target is the destination of a sink. Only one goroutine uses it.
type Target interface {
	// Manner returns the target's batching and delivery parameters.
	Manner() Manner
	// Send returns once the target has received b, as far as its protocol can confirm. After an
	// error, the events are sent again, possibly in different batches.
	Send(ctx context.Context, b *Batch) error
	// Check returns an error if events sent during the last Manner.Doubt could be lost.
	Check() error
	// Close releases open files and connections.
	Close() error
}

// A Manner describes how to batch events for a Target and when they count as delivered.
type Manner struct {
	Bytes int           // approximate batch size
	Every time.Duration // how long a partial batch waits
	Doubt time.Duration // delivered if Check passes this long after Send; 0 means when Send returns
}

// confirmsDelivery is embedded in Targets whose Send confirms delivery. Its Check and Close do
// nothing.
type confirmsDelivery struct{}

func (confirmsDelivery) Check() error { return nil }
func (confirmsDelivery) Close() error { return nil }

// A Batch is a group of lines that are sent together.
type Batch struct {
	Name  string // uniquely identifies these lines: events of one chain, or heads
	Lines []Line

	bytes int
}

// A Line is an audit event, or the heads of all chains.
type Line struct {
	Row  adminapi.AuditRow // for heads, only the ID, time, user and action are set
	JSON []byte            // the payload: one line without a trailing newline
}

func (b *Batch) add(l Line) {
	b.Lines = append(b.Lines, l)
	b.bytes += len(l.JSON) + 1
}

// columns returns the nonempty fields of r that receivers use to sort and filter.
func columns(r *adminapi.AuditRow) (list [][2]string) {
	for _, c := range [...][2]string{
		{"id", r.ID},
		{"user", r.User},
		{"action", r.Action},
		{"resource_type", r.ResourceType},
		{"resource_id", r.ResourceID},
		{"outcome", r.Details.Outcome},
		{"ip_address", r.IPAddress},
		{"user_agent", r.UserAgent},
	} {
		if c[1] != "" {
			list = append(list, c)
		}
	}
	return list
}

// isRejected reports whether r records a rejected request.
func isRejected(r *adminapi.AuditRow) bool { return r.Details.Outcome == "refused" }

// A RejectedError reports that a receiver accepted a batch but permanently rejected some of its
// lines.
type RejectedError struct {
	Lines int64
	Why   string
}

func (e *RejectedError) Error() string {
	return fmt.Sprintf("%d events were rejected: %s", e.Lines, e.Why)
}
