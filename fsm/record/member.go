package record

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// A Member is the information that a node publishes about itself. The node writes it at each start
// and whenever it changes. Voting status is in the Raft configuration, not here. A removed member
// has no record.
type Member struct {
	Node      string  `cbor:"1,keyasint"`
	Disk      ID      `cbor:"2,keyasint"` // ID of its data directory
	Process   ID      `cbor:"3,keyasint"` // ID of its current process
	PeerAddr  string  `cbor:"4,keyasint"` // host:port
	AdminAddr string  `cbor:"5,keyasint,omitempty"`
	MCPAddr   string  `cbor:"6,keyasint,omitempty"`
	Binary    string  `cbor:"7,keyasint,omitempty"`  // version of the binary; informational
	Supports  uint32  `cbor:"8,keyasint"`            // highest cluster version that it supports
	Started   LogTime `cbor:"9,keyasint,omitempty"`  // set when applied
	Revision  uint64  `cbor:"10,keyasint,omitempty"` // set when applied

	Commands []string `cbor:"11,keyasint,omitempty"` // sorted names of the commands that it can run as stdio upstreams

	// Sandboxes describes the node's commands, sorted by name. It includes the commands whose policy
	// the node cannot enforce, and omits those that are configured to run without a sandbox.
	Sandboxes []Sandbox `cbor:"12,keyasint,omitempty"`

	Runners       []Runner       `cbor:"20,keyasint,omitempty"` // the commands that run packages, sorted by name
	Installations []Installation `cbor:"21,keyasint,omitempty"` // sorted by ID
}

// MaxCommands is the maximum number of commands that a node can offer.
const MaxCommands = 256

// Offers reports whether the node can run the named command. It always returns true for "", which
// means that no command is needed.
func (m *Member) Offers(command string) bool {
	_, ok := slices.BinarySearch(m.Commands, command)
	return ok || command == ""
}

// Validate reports every error in m.
func (m *Member) Validate() error {
	p := problems{noun: "member"}
	p.name("node", m.Node, MaxName)
	if m.Disk.IsZero() {
		p.missing("disk")
	}
	if m.Process.IsZero() {
		p.missing("process")
	}
	p.text("peer_addr", m.PeerAddr, 256, true)
	p.text("admin_addr", m.AdminAddr, 256, false)
	p.text("mcp_addr", m.MCPAddr, 256, false)
	p.text("binary", m.Binary, 64, false)
	if len(m.Commands) > MaxCommands {
		p.add("commands", "%d commands exceed the limit of %d", len(m.Commands), MaxCommands)
		return p.err()
	}
	if !slices.IsSorted(m.Commands) {
		p.add("commands", "must be sorted")
	}
	for _, name := range m.Commands {
		p.reference("commands", name)
	}
	m.validateSandboxes(&p)
	m.validatePackages(&p)
	return p.err()
}

// A Claim is a named lock held by one process. Token is its fencing token: the revision at which it
// was acquired, which is greater than any earlier holder's token. The holder presents the token
// with every operation that must not happen twice.
type Claim struct {
	Name     string  `cbor:"1,keyasint"` // path-like, at most MaxKey bytes: "archiver", "stdio/github/0"
	Node     string  `cbor:"2,keyasint"`
	Process  ID      `cbor:"3,keyasint"`
	Acquired LogTime `cbor:"4,keyasint,omitempty"` // set when applied
	Token    uint64  `cbor:"5,keyasint,omitempty"` // set when applied
}

// Validate reports every error in c.
func (c *Claim) Validate() error {
	p := problems{noun: "claim"}
	p.text("name", c.Name, MaxKey, true)
	p.name("node", c.Node, MaxName)
	if c.Process.IsZero() {
		p.missing("process")
	}
	return p.err()
}

// ChildPrefix is the prefix of the locks on child processes of stdio upstreams, which are named
// stdio/ALIAS/SLOT.
const ChildPrefix = "stdio/"

// ChildClaim returns the name of the lock on one child process of an upstream. The slot of a child
// that all callers share is a number. Other slots begin with a letter and end with "-" and a hash
// of the owning principal.
func ChildClaim(alias, slot string) string { return ChildPrefix + alias + "/" + slot }

// ConnectionsSlot is the only slot of an upstream whose sessions are dialed connections. The node
// that holds its lock holds all of the connections.
const ConnectionsSlot = "connections"

// ParseChildClaim is the inverse of ChildClaim.
func ParseChildClaim(name string) (alias, slot string, ok bool) { return parseSlot(name, ChildPrefix) }

// StandbyPrefix is the prefix of the locks on standbys, which are processes that run alongside the
// children of stdio upstreams, ready to replace them.
const StandbyPrefix = "standby/"

// StandbyClaim returns the name of the lock on a child's standby.
func StandbyClaim(alias, slot string) string { return StandbyPrefix + alias + "/" + slot }

// ParseStandbyClaim is the inverse of StandbyClaim.
func ParseStandbyClaim(name string) (alias, slot string, ok bool) {
	return parseSlot(name, StandbyPrefix)
}

func parseSlot(name, prefix string) (alias, slot string, ok bool) {
	rest, ok := strings.CutPrefix(name, prefix)
	if !ok {
		return "", "", false
	}
	alias, slot, ok = strings.Cut(rest, "/")
	return alias, slot, ok && slot != ""
}

// SharedSlot reports whether all callers share the child in slot.
func SharedSlot(slot string) bool { return slot != "" && slot[0] >= '0' && slot[0] <= '9' }

// Catalog is the principal that the catalog uses to list upstreams. It does not depend on which
// node is the leader, so the catalog always uses the same child of an upstream. Its subject is not
// a valid node or upstream name.
var Catalog = Principal{Issuer: NodeIssuer, Subject: "(catalogue)"}

// OwnerOf returns the hash that identifies p in slot names.
func OwnerOf(p Principal) string {
	h := sha256.New()
	for _, part := range []string{p.Issuer, p.Subject} {
		fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(h.Sum(nil)[:6])
}

// SlotOwner returns the hash of the principal that owns the child in slot. It returns "" if the
// slot is shared or was named before slots included an owner.
func SlotOwner(slot string) string {
	_, owner, _ := strings.Cut(slot, "-")
	return owner
}
