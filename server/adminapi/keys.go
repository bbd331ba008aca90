package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Protection is how one node protects what it stores, in short.
type Protection struct {
	Mode         string   `cbor:"1,keyasint,omitempty" json:"mode,omitempty"` // encrypt or decrypt; absent: not set
	Algorithm    string   `cbor:"2,keyasint,omitempty" json:"algorithm,omitempty"`
	Encrypted    bool     `cbor:"3,keyasint,omitempty" json:"encrypted"` // all that it stores is
	Percent      uint32   `cbor:"4,keyasint,omitempty" json:"percent"`   // of the way to its mode and its newest data key
	Roots        []string `cbor:"5,keyasint,omitempty" json:"roots"`     // name (kind)
	Kit          string   `cbor:"6,keyasint,omitempty" json:"kit,omitempty"`
	KitVerified  Time     `cbor:"7,keyasint,omitempty" json:"kit_verified,omitzero"`
	FIPS         string   `cbor:"8,keyasint,omitempty" json:"fips,omitempty"`          // module and mode; absent: off
	PlainBackups bool     `cbor:"9,keyasint,omitempty" json:"plain_backups,omitempty"` // it takes backups that are not encrypted
}

// protectionOf is one line for all members; "" if none has anything to say.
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

// Doing is how far the node is on its way; "" if it has arrived.
func (p *Protection) Doing() string {
	switch {
	case p.Percent == 100:
		return ""
	case p.Mode == "decrypt":
		return fmt.Sprintf("%d %% decrypted", p.Percent)
	case p.Encrypted:
		return fmt.Sprintf("%d %% under its new key", p.Percent)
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

// Keys are all keys of a cluster, without their secrets.
type Keys struct {
	Ring      []Key      `json:"ring"`            // as the node that was asked knows it
	SealedFor []string   `json:"ring_sealed_for"` // ids of root keys
	Nodes     []NodeKeys `json:"nodes"`
}

// A Key is one of the key ring, or a data key.
type Key struct {
	ID        string `cbor:"1,keyasint" json:"id"`
	Algorithm string `cbor:"2,keyasint" json:"algorithm"`
	KeyLength uint32 `cbor:"3,keyasint" json:"key_length"` // bits
	IVLength  uint32 `cbor:"4,keyasint" json:"iv_length"`  // bits
	Mode      string `cbor:"5,keyasint" json:"mode"`       // encrypt: new things are sealed by it; decrypt: it only opens; upcoming
	Created   Time   `cbor:"6,keyasint" json:"created"`
	Bytes     int64  `cbor:"7,keyasint,omitempty" json:"bytes,omitempty"` // of a data key: about how many it seals
}

// NodeKeys are the keys of one node.
type NodeKeys struct {
	Node       string     `cbor:"1,keyasint" json:"node"`
	Problem    string     `cbor:"2,keyasint,omitempty" json:"problem,omitempty"` // why it has not answered; nothing else is known then
	Protection Protection `cbor:"3,keyasint" json:"protection,omitzero"`
	Roots      []RootKey  `cbor:"4,keyasint,omitempty" json:"roots,omitempty"`
	DataKeys   []Key      `cbor:"5,keyasint,omitempty" json:"data_keys,omitempty"`
	SealedFor  []string   `cbor:"6,keyasint,omitempty" json:"sealed_for,omitempty"`   // root keys that open its data keys
	Opens      []string   `cbor:"7,keyasint,omitempty" json:"opens,omitempty"`        // root keys that it has, former ones of files too
	Waiting    string     `cbor:"8,keyasint,omitempty" json:"waiting,omitempty"`      // of the leader: why the ring is not sealed for its root keys
	Head       []byte     `cbor:"9,keyasint,omitempty" json:"-"`                      // of its data keys
	PlainBytes int64      `cbor:"10,keyasint,omitempty" json:"plain_bytes,omitempty"` // about how many no data key seals, while it has any
	BackupKeys []string   `cbor:"11,keyasint,omitempty" json:"backup_keys,omitempty"` // ids of those in backup.encryption.key_files
}

// A RootKey is one of a node's configuration.
type RootKey struct {
	ID      string `cbor:"1,keyasint" json:"id"`
	Name    string `cbor:"2,keyasint" json:"name"`
	Kind    string `cbor:"3,keyasint" json:"kind"` // file, pkcs11, vault or program
	Where   string `cbor:"4,keyasint" json:"where"`
	Probed  Time   `cbor:"5,keyasint,omitempty" json:"probed,omitzero"`
	Problem string `cbor:"6,keyasint,omitempty" json:"problem,omitempty"` // that was found then
}

// What a Sealed is.
const (
	SealedRing    = "ring"
	SealedNode    = "node"
	SealedBackup  = "backup"
	SealedSegment = "segment"
)

// A Sealed is something that root keys, or the keys of backups, open.
type Sealed struct {
	Kind     string   `json:"kind"`
	Name     string   `json:"name,omitempty"`
	At       Time     `json:"at,omitzero"`
	Keys     []string `json:"keys,omitempty"`      // any one of them opens it; none: it is not encrypted
	RingKeys []string `json:"ring_keys,omitempty"` // of a backup: any one of them opens the key ring in it
	Head     []byte   `json:"head,omitempty"`      // its key, sealed for each of Keys; none of its content
	Problem  string   `json:"problem,omitempty"`   // why nothing is known of it
}

// KitSpec says which recovery kit was found to open what the cluster holds.
type KitSpec struct {
	ID string `json:"id"`
}

// About implements the request of a route.
func (*KitSpec) About() Resource { return cluster }

// Keys lists the keys of the cluster and of each node.
func (c *Client) Keys(ctx context.Context) (Keys, error) {
	return work[Keys](ctx, c, OpKeys, "", nil, nil)
}

// TestKeys is Keys after every node has tried each of its root keys.
func (c *Client) TestKeys(ctx context.Context) (Keys, error) {
	return work[Keys](ctx, c, OpTestKeys, "", nil, nil)
}

// SealedHeads lists the key ring, the data keys of each node, the backups and samples of the archived log.
func (c *Client) SealedHeads(ctx context.Context) ([]Sealed, error) {
	return work[[]Sealed](ctx, c, OpSealedHeads, "", nil, nil)
}

// NoteKit notes that a recovery kit was verified.
func (c *Client) NoteKit(ctx context.Context, s *KitSpec) (KitSpec, error) {
	return work[KitSpec](ctx, c, OpNoteKit, "", s, nil)
}
