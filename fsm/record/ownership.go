package record

// Names of the kinds of configuration that have their own record types. The names of all other
// kinds are in Kinds. Both are stored, so they never change.
const (
	KindCredential = "credential"
	KindUpstream   = "upstream"
	KindVirtual    = "virtual"
	KindToken      = "token"
	KindRole       = "role"
	KindGrant      = "grant"
	KindBlock      = "block"
	KindLimit      = "limit"

	// A cluster has exactly one object of each of these kinds, and its name is empty.
	KindAccess      = "access"
	KindHiddenTools = "hidden-tools"
	KindFirewall    = "firewall"
	KindAudit       = "audit"
	KindSessions    = "sessions"
)

// An ObjectID identifies a configuration object of any kind.
type ObjectID struct {
	Kind string `cbor:"1,keyasint"`
	Name string `cbor:"2,keyasint,omitempty"` // for a grant, see GrantName; for a block, its subject
}

// GrantName returns the name in the ObjectID of a grant.
func GrantName(role, subject string) string { return role + " to " + subject }

func (id ObjectID) String() string {
	if id.Name == "" {
		return id.Kind
	}
	return id.Kind + " " + id.Name
}

// Validate reports every error in id.
func (id ObjectID) Validate() error {
	p := problems{noun: "object"}
	p.name("kind", id.Kind, MaxName)
	p.text("name", id.Name, MaxURL, false)
	return p.err()
}

// DirectoryOwner is the owner of the objects that the nodes' state directory declares.
const DirectoryOwner = "file:state"

// DirectoryActor is the principal that applies the state directory.
var DirectoryActor = Principal{Issuer: NodeIssuer, Subject: DirectoryOwner}

// ValidOwner returns an error if name is not a valid owner.
func ValidOwner(name string) error {
	if name == DirectoryOwner {
		return nil
	}
	return validName("owner", name)
}

// An Ownership records that an owner's files declare an object. It remains if a command removes the
// object, until the files no longer declare it.
type Ownership struct {
	Object ObjectID `cbor:"1,keyasint"`
	Owner  string   `cbor:"2,keyasint,omitempty"` // set when applied

	// Restricts lists the restrictions that the files impose and that a command could also impose
	// in an emergency: RestrictsDisabled for an upstream, or the patterns of hidden tools. Other
	// restrictions on the object survive an apply, and commands can lift them.
	Restricts []string `cbor:"3,keyasint,omitempty"`

	// These fields describe the latest forced change since the object was applied.
	DriftBy Principal `cbor:"4,keyasint,omitzero"`
	DriftAt LogTime   `cbor:"5,keyasint,omitempty"`
}

// RestrictsDisabled is the element of Ownership.Restricts for an upstream that its file disables.
const RestrictsDisabled = "disabled"

// Applied describes the latest apply of any owner. Its revision orders all applies.
type Applied struct {
	Owner     string    `cbor:"1,keyasint"`
	Plan      string    `cbor:"2,keyasint,omitempty"` // digest of the plan
	Directory Directory `cbor:"3,keyasint,omitzero"`  // from the latest apply of the state directory
	Revision  uint64    `cbor:"4,keyasint,omitempty"`
}

// A Directory identifies the content of the state directory that was applied last.
type Directory struct {
	Hash     []byte   `cbor:"1,keyasint,omitempty"` // MAC of the documents and their secrets
	Timeline Timeline `cbor:"2,keyasint,omitzero"`  // differs from the cluster's timeline after a restore
	At       LogTime  `cbor:"3,keyasint,omitempty"`
}
