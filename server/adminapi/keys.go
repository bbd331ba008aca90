package adminapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Protection summarizes a node's encryption at rest.
type Protection struct {
	Mode         string   `cbor:"1,keyasint,omitempty" json:"mode,omitempty" enum:"encrypt,decrypt"` // encrypt or decrypt; empty if not configured
	Algorithm    string   `cbor:"2,keyasint,omitempty" json:"algorithm,omitempty"`
	Encrypted    bool     `cbor:"3,keyasint,omitempty" json:"encrypted"`     // all stored data is encrypted
	Percent      uint32   `cbor:"4,keyasint,omitempty" json:"percent"`       // progress of converting the data to Mode and to the latest data key
	Roots        []string `cbor:"5,keyasint,omitempty" json:"roots"`         // root keys, each as "name (kind)"
	Kit          string   `cbor:"6,keyasint,omitempty" json:"kit,omitempty"` // ID of the recovery kit
	KitVerified  Time     `cbor:"7,keyasint,omitempty" json:"kit_verified,omitzero" clock:"log"`
	FIPS         string   `cbor:"8,keyasint,omitempty" json:"fips,omitempty"`          // FIPS module and mode; empty if off
	PlainBackups bool     `cbor:"9,keyasint,omitempty" json:"plain_backups,omitempty"` // the node takes unencrypted backups
}

// protectionOf returns a one-line summary for all members, or "" if no member reports a Protection.
func protectionOf(members []MemberStatus) string {
	var some *Protection
	var encrypted, fips int
	var notes []string
	for _, m := range members {
		p := m.Protection
		if p == nil {
			continue
		}
		if some == nil || p.Mode == "encrypt" && some.Mode != "encrypt" {
			some = p
		}
		if p.Encrypted {
			encrypted++
		}
		if p.FIPS != "" {
			fips++
		}
		if doing := p.Doing(); doing != "" {
			notes = append(notes, m.Node+" "+doing)
		}
	}
	if some == nil {
		return ""
	}
	disks := "disks are not encrypted"
	if some.Mode == "encrypt" {
		disks = fmt.Sprintf("encrypt %s, %d of %d nodes", some.Algorithm, encrypted, len(members))
	}
	parts := slices.Concat([]string{disks}, notes, []string{"root " + strings.Join(some.Roots, ", "), some.kit()})
	if some.PlainBackups && some.Mode == "encrypt" {
		parts = append(parts, "backups are not encrypted")
	}
	if fips > 0 {
		parts = append(parts, fmt.Sprintf("FIPS %s, %d of %d nodes", cmp.Or(some.FIPS, "on"), fips, len(members)))
	}
	return strings.Join(parts, "; ")
}

// Doing describes the progress of the node's encryption, decryption or key rotation. It returns ""
// if that is complete.
func (p *Protection) Doing() string {
	switch {
	case p.Percent == 100:
		return ""
	case p.Mode == "decrypt":
		return fmt.Sprintf("%d %% decrypted", p.Percent)
	case p.Encrypted:
		return fmt.Sprintf("%d %% re-encrypted with the new key", p.Percent)
	}
	return fmt.Sprintf("%d %% encrypted", p.Percent)
}

func (p *Protection) kit() string {
	switch {
	case p.Kit == "":
		return "no recovery kit"
	case p.KitVerified == 0:
		return "kit never verified"
	}
	return "kit verified " + p.KitVerified.Time().Format(time.DateOnly)
}

// Keys describes all keys of a cluster, without key material.
type Keys struct {
	Ring      []Key      `json:"ring"`                              // the key ring, as seen by the responding node
	SealedFor []string   `json:"ring_sealed_for" schema:"nullable"` // IDs of the root keys that decrypt the ring
	Nodes     []NodeKeys `json:"nodes"`
}

// A Key describes a key of the key ring or a data key.
type Key struct {
	ID        string `cbor:"1,keyasint" json:"id"`
	Algorithm string `cbor:"2,keyasint" json:"algorithm"`
	KeyLength uint32 `cbor:"3,keyasint" json:"key_length"`                           // in bits
	IVLength  uint32 `cbor:"4,keyasint" json:"iv_length"`                            // IV length in bits
	Mode      string `cbor:"5,keyasint" json:"mode" enum:"encrypt,decrypt,upcoming"` // encrypt (used for new data), decrypt (used only for existing data) or upcoming
	Created   Time   `cbor:"6,keyasint" json:"created"`
	Bytes     int64  `cbor:"7,keyasint,omitempty" json:"bytes,omitempty"` // data keys only: approximate number of bytes encrypted with the key
}

// NodeKeys describes the keys of one node.
type NodeKeys struct {
	Node       string     `cbor:"1,keyasint" json:"node"`
	Problem    string     `cbor:"2,keyasint,omitempty" json:"problem,omitempty"` // why the node did not respond; the remaining fields are then empty
	Protection Protection `cbor:"3,keyasint" json:"protection,omitzero"`
	Roots      []RootKey  `cbor:"4,keyasint,omitempty" json:"roots,omitempty"`
	DataKeys   []Key      `cbor:"5,keyasint,omitempty" json:"data_keys,omitempty"`
	SealedFor  []string   `cbor:"6,keyasint,omitempty" json:"sealed_for,omitempty"`   // root keys that decrypt the node's data keys
	Opens      []string   `cbor:"7,keyasint,omitempty" json:"opens,omitempty"`        // root keys available to the node, including previous keys in key files
	Waiting    string     `cbor:"8,keyasint,omitempty" json:"waiting,omitempty"`      // leader only: why the ring is not yet sealed for its root keys
	Head       []byte     `cbor:"9,keyasint,omitempty" json:"-"`                      // sealed header of the node's data keys
	PlainBytes int64      `cbor:"10,keyasint,omitempty" json:"plain_bytes,omitempty"` // approximate number of unencrypted bytes, if the node has data keys
	BackupKeys []string   `cbor:"11,keyasint,omitempty" json:"backup_keys,omitempty"` // IDs of the keys in backup.encryption.key_files
	Replaced   []string   `cbor:"12,keyasint,omitempty" json:"replaced,omitempty"`    // keys in Opens for which the same key file has a later key
	Unsafe     string     `cbor:"13,keyasint,omitempty" json:"-"`                     // why the node prevents a revocation
	Locked     string     `cbor:"14,keyasint,omitempty" json:"-"`                     // why the node cannot decrypt the requested key ring header
	Tried      bool       `cbor:"15,keyasint,omitempty" json:"-"`                     // the node tried to decrypt that header
}

// A RootKey describes a root key in a node's configuration.
type RootKey struct {
	ID      string `cbor:"1,keyasint" json:"id"`
	Name    string `cbor:"2,keyasint" json:"name"`
	Kind    string `cbor:"3,keyasint" json:"kind" enum:"file,pkcs11,vault,program"` // file, pkcs11, vault or program
	Where   string `cbor:"4,keyasint" json:"where"`
	Probed  Time   `cbor:"5,keyasint,omitempty" json:"probed,omitzero"`
	Problem string `cbor:"6,keyasint,omitempty" json:"problem,omitempty"` // the error from the last probe
	Usable  bool   `cbor:"7,keyasint,omitempty" json:"-"`                 // the key works despite Problem

	Recreated bool `cbor:"8,keyasint,omitempty" json:"-"` // a reseal of the key ring could fix Problem
}

// Values of Sealed.Kind.
const (
	SealedRing    = "ring"
	SealedNode    = "node"
	SealedBackup  = "backup"
	SealedSegment = "segment"
)

// Sealed describes an object that is encrypted for root keys or backup keys.
type Sealed struct {
	Kind     string   `json:"kind" enum:"ring,node,backup,segment"`
	Name     string   `json:"name,omitempty"`
	At       Time     `json:"at,omitzero"`
	Keys     []string `json:"keys,omitempty"`      // any one of these keys decrypts it; empty if it is not encrypted
	RingKeys []string `json:"ring_keys,omitempty"` // backups only: any one of these keys decrypts the key ring in the backup
	Head     []byte   `json:"head,omitempty"`      // the object's key, sealed for each of Keys; contains none of its content
	Problem  string   `json:"problem,omitempty"`   // why the object could not be inspected
}

// KitSpec identifies a recovery kit that was verified to decrypt the cluster's data.
type KitSpec struct {
	ID string `json:"id"` // 16 hexadecimal digits
}

// About returns the resource that the request applies to.
func (*KitSpec) About() Resource { return cluster }
