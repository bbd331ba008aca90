package door

import (
	"crypto/sha256"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/cause"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// An administrator can point an alias at another server while a call waits. That server would take the
// next round for a new call and start the tool again, without its approval. All rounds of a call
// therefore go to one destination.

// A destination identifies the server behind an alias.
type destination struct {
	transport, url, host, command string
	balanced                      bool
}

// ofStartedCall returns the part of d that must not change after a call has started. The URLs of a balanced
// upstream can change, because the call continues only at its replica.
func (d destination) ofStartedCall() destination {
	if d.balanced {
		d.url = ""
	}
	return d
}

// canGoTo reports whether the next round of the call can be sent to now.
func (c *callState) canGoTo(now destination) bool {
	return now == c.destination || c.started && now.ofStartedCall() == c.destination.ofStartedCall()
}

// elsewhere stands for a former server, of which only the ID is known.
var elsewhere = destination{transport: "unknown"}

func destinationOf(u *record.Upstream) destination {
	return destination{u.Transport, u.URL, u.HostHeader, u.Command, u.Balance != ""}
}

func (d *Door) destination(server string) destination {
	u, _ := d.lookup(server) // the send reports the error
	return destinationOf(&u)
}

// Destination returns a value that identifies the server that has received t's call, or zero if
// that server is unknown.
func (t *Target) Destination() record.ID {
	if t.call.destination == (destination{}) {
		return record.ID{}
	}
	return t.call.destination.id()
}

// moved reports whether t's alias is known to refer to another server than at the start of its call.
func (d *Door) moved(t *Target) bool {
	var none destination
	now := d.destination(t.server)
	return now != none && t.call.destination != none && now.ofStartedCall() != t.call.destination.ofStartedCall()
}

func (d destination) id() record.ID {
	sum := sha256.Sum256(fmt.Appendf(nil, "{%q %q %q %q}", d.transport, d.ofStartedCall().url, d.host, d.command))
	return record.ID(sum[:])
}

// ContinuingAt is like Continuing, for a call that can send another round to the server with the given
// Destination.
func (d *Door) ContinuingAt(t *Target, id record.ID) *Target {
	t = t.Continuing()
	if t.call.destination = d.destination(t.server); t.call.destination.id() != id {
		t.call.destination = elsewhere
	}
	return t
}

// ContinuingSince is like Continuing, for a call that can send another round unless its upstream has
// changed after the given time.
func (d *Door) ContinuingSince(t *Target, since record.LogTime) *Target {
	t = t.Continuing()
	if u, err := d.lookup(t.server); err == nil && u.Updated <= since {
		t.call.destination = destinationOf(&u)
	}
	return t
}

// checkDestination returns an error if t's alias no longer refers to the server of its call.
func (d *Door) checkDestination(t *Target) error {
	switch {
	case t.call.canGoTo(d.destination(t.server)):
		return nil
	case t.call.started:
		return fault.New(fault.OutcomeUnknown, "cannot continue the call: upstream %q was changed after the call began; the tool may have partly run", t.server).
			WithDetail(cause.Detail, cause.Unavailable).
			WithHint("check whether it took effect before you call it again")
	default:
		return fault.New(fault.Unavailable, "cannot send the call: upstream %q was changed while the call was checked", t.server).WithHint("try again")
	}
}
