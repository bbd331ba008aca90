// Package receipt defines what a transport reports about a request: whether a server can have run it, and
// which instance of the server received it.
//
// server/upstreams/upstream creates a [Receipt] where it writes the request, and server/calls/dispatch reads it. The encoding is
// specified in docs/format/peer.md.
package receipt

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Receipt is the outcome of an attempt to send a request. The zero value means that an unknown instance
// may have run the request.
type Receipt struct {
	Status   Status   `cbor:"1,keyasint,omitempty"`
	Instance Instance `cbor:"2,keyasint,omitzero"`
}

// A Status states what is known about the execution of a request. The numbers are permanent.
type Status uint8

// Statuses of a request.
const (
	Unknown  Status = 0
	Unsent   Status = 1 // no byte of the request was written
	Declined Status = 2 // the request was written, and separate evidence shows that it had no effect
)

// MayHaveRun reports whether a server can have run the request. That includes a status from a later release.
func (r *Receipt) MayHaveRun() bool { return r.Status != Unsent && r.Status != Declined }

// An Instance identifies the server that has received a request, as exactly as its transport allows. It can
// contain a session ID, so it must be sealed wherever it is stored.
type Instance struct {
	Address record.ID `cbor:"1,keyasint,omitzero"`  // see AddressID
	Replica uint64    `cbor:"2,keyasint,omitempty"` // the URL and, with DNS balancing, its IP address

	// For HTTP, the protocol version and the session ID, if the server has assigned one.
	Version string `cbor:"3,keyasint,omitempty"`
	Session string `cbor:"4,keyasint,omitempty"`

	// Without a session, the credential decides whose tasks the server shows; see IdentityID.
	Identity uint64 `cbor:"9,keyasint,omitempty"`

	// For a process or a connection, the node that holds it under the lock Claim.
	Node    string `cbor:"5,keyasint,omitempty"`
	Claim   string `cbor:"6,keyasint,omitempty"`
	Channel uint64 `cbor:"7,keyasint,omitempty"` // random for each process start and each connection
	Call    string `cbor:"8,keyasint,omitempty"` // the ID of the call's first request on the channel
}

// IsZero reports whether the instance is unknown.
func (i Instance) IsZero() bool { return i == Instance{} }

// IfKnown returns a copy of i, or nil if i is zero.
func (i Instance) IfKnown() *Instance {
	if i.IsZero() {
		return nil
	}
	return new(i)
}

// In reports whether u has the address of the instance.
func (i Instance) In(u *record.Upstream) bool {
	return slices.ContainsFunc(u.Addresses(), func(a record.UpstreamAddress) bool { return AddressID(a) == i.Address })
}

// AddressID returns a hash of a, which is the same in every release.
func AddressID(a record.UpstreamAddress) record.ID {
	sum := sha256.Sum256([]byte(strings.Join([]string{a.Transport, a.URL, a.Host, a.TLSName, a.Command}, "\x00")))
	return record.ID(sum[:])
}

// IdentityID returns a hash of the names of the credentials of u, which is the same in every release and never 0.
func IdentityID(u *record.Upstream) uint64 {
	names := u.Credential + "\x00" + u.ClientCredential + "\x00" + u.SecretRef
	if u.HeaderCredential != "" {
		names += "\x00" + u.HeaderCredential
	}
	sum := sha256.Sum256([]byte(names))
	return binary.BigEndian.Uint64(sum[:]) | 1
}
