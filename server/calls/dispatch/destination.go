package dispatch

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// An administrator can point an alias at another server while a call waits. A call continues only while the
// upstream has the address of its instance. A call stored before cluster version 5 has no instance, only the ID
// of a destination.

// A destination is what an alias referred to when a call was decided. It is zero if that is unknown.
type destination struct {
	addresses []record.UpstreamAddress
	balanced  bool
	stored    record.ID // replaces the other fields for a call that another node has decided
}

func destinationOf(u *record.Upstream) destination {
	if u.Transport == "" { // the upstream was not found
		return destination{}
	}
	return destination{addresses: u.Addresses(), balanced: u.Balance != ""}
}

func (d *Dispatcher) destination(server string) destination {
	u, _ := d.lookup(server) // the send reports the error
	return destinationOf(&u)
}

// id returns the hash in checkpoints (docs/format/tasks.md). It omits the URLs of a balanced upstream, whose
// messages name the replica.
func (d destination) id() record.ID {
	if d.addresses == nil {
		return d.stored
	}
	a := d.addresses[0]
	if d.balanced {
		a.URL = ""
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "{%q %q %q %q}", a.Transport, a.URL, a.Host, a.Command))
	return record.ID(sum[:])
}

// Destination returns a value that identifies the server that has received t's call, or zero if
// that server is unknown.
func (t *Target) Destination() record.ID { return t.call.destination.id() }

// canContinue reports whether an alias still refers to the server at which a call has begun.
func (d *Dispatcher) canContinue(server string, at *receipt.Instance, began destination) bool {
	u, _ := d.lookup(server) // a removed upstream has no address
	if at != nil {
		return at.In(&u)
	}
	return began.id() == destinationOf(&u).id()
}

// moved reports whether t's alias is known to refer to another server than at the start of its call.
func (d *Dispatcher) moved(t *Target) bool {
	_, unknown := d.lookup(t.server)
	return unknown == nil && !t.Destination().IsZero() && !d.canContinue(t.server, nil, t.call.destination)
}

// ContinuingAt is like Continuing, for a call that can send another round to the server with the given
// Destination.
func (d *Dispatcher) ContinuingAt(t *Target, id record.ID) *Target {
	t = t.Continuing()
	t.call.destination.stored = id
	return t
}

// ContinuingSince is like Continuing, for a call that can send another round unless its upstream has
// changed after the given time.
func (d *Dispatcher) ContinuingSince(t *Target, since record.LogTime) *Target {
	t = t.Continuing()
	if u, err := d.lookup(t.server); err == nil && u.Updated <= since {
		t.call.destination = destinationOf(&u)
	}
	return t
}

// checkDestination returns an error if the alias no longer refers to the server for which the round was decided.
func (r *round) checkDestination() error {
	d, server, began := r.dispatcher, r.target.server, r.target.call.destination
	switch {
	case r.from != unsent && !d.canContinue(server, r.by.Instance, began):
		return errMoved(server)
	case r.from == unsent && !slices.Equal(began.addresses, d.destination(server).addresses):
		return ErrOutdated
	}
	return nil
}

func errMoved(server string) error {
	return fault.New(fault.OutcomeUnknown, "cannot continue the call: upstream %q was changed after the call began; the tool may have partly run", server).
		WithDetail(callcause.Detail, callcause.Unavailable).
		WithHint("check whether it took effect before you call it again")
}
