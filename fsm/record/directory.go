package record

import "strings"

// Limits on the records of a SCIM directory.
const (
	MaxDirectoryText        = 512  // bytes of a name or an address
	MaxDirectoryEmails      = 16   // of one user
	MaxDirectoryMemberships = 2048 // of one user
	MaxDirectoryEventIDs    = 100  // in each list of a DirectoryEvent
)

// A DirectoryState is the state of a user in a SCIM directory.
type DirectoryState uint8

const (
	DirectoryAbsent   DirectoryState = 0 // never provisioned, or cleared by an administrator
	DirectoryActive   DirectoryState = 1
	DirectoryInactive DirectoryState = 2
	DirectoryDeleted  DirectoryState = 3 // a tombstone, without names or groups
)

// Listed reports whether SCIM clients can see a user in state s.
func (s DirectoryState) Listed() bool { return s == DirectoryActive || s == DirectoryInactive }

// Denies reports whether state s denies every credential of the user.
func (s DirectoryState) Denies() bool { return s == DirectoryInactive || s == DirectoryDeleted }

// A DirectoryUser is what an identity provider has reported about a user through SCIM.
type DirectoryUser struct {
	Issuer  string         `cbor:"1,keyasint" merge:"merged"`
	Subject string         `cbor:"2,keyasint,omitempty" merge:"merged"` // the externalId; if empty, the record applies to nobody
	ID      ID             `cbor:"3,keyasint,omitzero" merge:"merged"`
	State   DirectoryState `cbor:"4,keyasint,omitempty" merge:"merged"`
	Names   DirectoryNames `cbor:"5,keyasint,omitzero" merge:"merged"`
	Groups  []ID           `cbor:"6,keyasint,omitempty" merge:"merged"` // sorted; can include deleted groups

	Deactivated LogTime `cbor:"7,keyasint,omitempty" merge:"merged"` // the last deactivation
	// Dormant is set from a deactivation until the subject, active again, presents a token that was
	// issued after Deactivated. It denies the API tokens for and by the user.
	Dormant bool `cbor:"8,keyasint,omitempty" merge:"merged"`

	Stamp DirectoryStamp `cbor:"9,keyasint,omitzero" merge:"merged"`
}

// Principal returns the user whom u describes.
func (u *DirectoryUser) Principal() Principal { return Principal{Issuer: u.Issuer, Subject: u.Subject} }

// A DirectoryStamp orders the states of one record, also across timelines.
type DirectoryStamp struct {
	Created  LogTime `cbor:"1,keyasint,omitempty" merge:"merged"`
	Modified LogTime `cbor:"2,keyasint,omitempty" merge:"merged"`
	Version  uint64  `cbor:"3,keyasint,omitempty" merge:"merged"` // counts the changes

	// Reduced is when a user last lost a membership, or a group a name.
	Reduced LogTime `cbor:"4,keyasint,omitempty" merge:"merged"`
}

// After reports whether s is newer than other.
func (s DirectoryStamp) After(other DirectoryStamp) bool {
	return s.Modified > other.Modified || s.Modified == other.Modified && s.Version > other.Version
}

// DirectoryNames holds the attributes that describe a user to people. They authorize nothing.
type DirectoryNames struct {
	UserName    string           `cbor:"1,keyasint,omitempty" merge:"merged"` // empty after an erasure
	DisplayName string           `cbor:"2,keyasint,omitempty" merge:"merged"`
	Formatted   string           `cbor:"3,keyasint,omitempty" merge:"merged"`
	Family      string           `cbor:"4,keyasint,omitempty" merge:"merged"`
	Given       string           `cbor:"5,keyasint,omitempty" merge:"merged"`
	Middle      string           `cbor:"6,keyasint,omitempty" merge:"merged"`
	Prefix      string           `cbor:"7,keyasint,omitempty" merge:"merged"`
	Suffix      string           `cbor:"8,keyasint,omitempty" merge:"merged"`
	Emails      []DirectoryEmail `cbor:"9,keyasint,omitempty" merge:"merged"`
}

// A DirectoryEmail is an address from SCIM. It confers no ownership.
type DirectoryEmail struct {
	Value   string `cbor:"1,keyasint,omitempty" merge:"merged"`
	Type    string `cbor:"2,keyasint,omitempty" merge:"merged"`
	Primary *bool  `cbor:"3,keyasint,omitempty" merge:"merged"` // nil if the provider omitted it
}

// Display returns the best name for people, or "".
func (n *DirectoryNames) Display() string {
	for _, name := range []string{n.DisplayName, n.Formatted} {
		if name != "" {
			return name
		}
	}
	return strings.TrimSpace(n.Given + " " + n.Family)
}

// Validate reports every error in n, under the names of the SCIM attributes.
func (n *DirectoryNames) Validate() error {
	p := problems{noun: "user"}
	p.text("userName", n.UserName, MaxDirectoryText, true)
	p.text("displayName", n.DisplayName, MaxDirectoryText, false)
	for _, part := range []string{n.Formatted, n.Family, n.Given, n.Middle, n.Prefix, n.Suffix} {
		p.text("name", part, MaxDirectoryText, false)
	}
	p.atMost("emails", len(n.Emails), MaxDirectoryEmails)
	for _, e := range n.Emails {
		p.text("emails.value", e.Value, MaxDirectoryText, false)
		p.text("emails.type", e.Type, MaxDirectoryText, false)
	}
	return p.err()
}

// A DirectoryGroup is a group from SCIM. Its members are stored in DirectoryUser.Groups.
type DirectoryGroup struct {
	Issuer      string         `cbor:"1,keyasint" merge:"merged"`
	ID          ID             `cbor:"2,keyasint" merge:"merged"`
	DisplayName string         `cbor:"3,keyasint,omitempty" merge:"merged"` // empty in the tombstone of a deleted group
	ExternalID  string         `cbor:"4,keyasint,omitempty" merge:"merged"`
	Stamp       DirectoryStamp `cbor:"5,keyasint,omitzero" merge:"merged"` // also changes with the members
}

// Exists reports whether g is neither a tombstone nor the zero value.
func (g *DirectoryGroup) Exists() bool { return g.DisplayName != "" }

// Validate reports every error in g, under the names of the SCIM attributes.
func (g *DirectoryGroup) Validate() error {
	p := problems{noun: "group"}
	p.text("issuer", g.Issuer, MaxPrincipal, true)
	p.text("displayName", g.DisplayName, MaxDirectoryText, true)
	p.text("externalId", g.ExternalID, MaxDirectoryText, false)
	return p.err()
}

// A DirectorySummary describes the SCIM records of one issuer.
type DirectorySummary struct {
	Issuer   string `cbor:"1,keyasint" merge:"merged"`
	Users    int64  `cbor:"2,keyasint,omitempty" merge:"merged"` // active or inactive
	Inactive int64  `cbor:"3,keyasint,omitempty" merge:"merged"`
	Deleted  int64  `cbor:"4,keyasint,omitempty" merge:"merged"` // tombstones of subjects
	Unlinked int64  `cbor:"5,keyasint,omitempty" merge:"merged"` // the Users who have no externalId
	Groups   int64  `cbor:"6,keyasint,omitempty" merge:"merged"`
	Writes   uint64 `cbor:"7,keyasint,omitempty" merge:"merged"` // of users and groups, ever

	LastRequest LogTime `cbor:"8,keyasint,omitempty" merge:"merged"` // that succeeded; can be minutes behind
}

// A DirectoryEvent is the content of a change event for a SCIM request. It contains no names.
type DirectoryEvent struct {
	ID      ID     `cbor:"1,keyasint" json:"scim_id"`
	Active  *bool  `cbor:"2,keyasint,omitempty" json:"active,omitempty"`
	Former  string `cbor:"3,keyasint,omitempty" json:"former_subject,omitempty"`
	Added   []ID   `cbor:"4,keyasint,omitempty" json:"added,omitempty"`
	Removed []ID   `cbor:"5,keyasint,omitempty" json:"removed,omitempty"`
	More    uint32 `cbor:"6,keyasint,omitempty" json:"more,omitempty"` // members that the lists omit
}
