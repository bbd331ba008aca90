package record

import (
	"encoding/hex"
	"fmt"
)

// A Hash is a SHA-256 hash. Its text form is 64 lowercase hexadecimal digits.
type Hash [32]byte

// IsZero reports whether h is unset.
func (h Hash) IsZero() bool { return h == Hash{} }

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// ParseHash parses the text form of a Hash.
func ParseHash(s string) (h Hash, err error) {
	if len(s) != 2*len(h) {
		return Hash{}, fmt.Errorf("invalid hash %q: has %d characters, must be %d hexadecimal digits", s, len(s), 2*len(h))
	}
	if _, err := hex.Decode(h[:], []byte(s)); err != nil {
		return Hash{}, fmt.Errorf("hash %q: %w", s, err)
	}
	return h, nil
}

// MarshalText returns the text form of h, which is used in JSON.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

func (h *Hash) UnmarshalText(b []byte) (err error) {
	*h, err = ParseHash(string(b))
	return err
}

// UnmarshalCBOR decodes a byte string of exactly 32 bytes.
func (h *Hash) UnmarshalCBOR(data []byte) error { return DecodeFixed(h[:], data) }

// An Archive tracks the off-node copies of a timeline: the contiguous log segments up to Last, and
// the latest backup. The state holds one Archive. If it belongs to an earlier timeline, it does not
// apply to the current one.
type Archive struct {
	Timeline Timeline `cbor:"1,keyasint"`
	Sequence uint64   `cbor:"2,keyasint,omitempty"`  // sequence of the latest segment; 0 if none
	First    uint64   `cbor:"3,keyasint,omitempty"`  // first index of the contiguous range
	Last     uint64   `cbor:"4,keyasint,omitempty"`  // last index of the latest segment
	LastTime LogTime  `cbor:"5,keyasint,omitempty"`  // latest log time up to Last
	Hash     Hash     `cbor:"6,keyasint,omitzero"`   // hash of the latest segment as stored
	Advanced LogTime  `cbor:"7,keyasint,omitempty"`  // when the latest segment was added
	Gaps     uint64   `cbor:"8,keyasint,omitempty"`  // number of times entries were lost before being archived
	Backup   *Backup  `cbor:"9,keyasint,omitempty"`  // latest backup of this timeline, or nil
	Revision uint64   `cbor:"10,keyasint,omitempty"` // set when applied

	// The latest successful verification at each depth. Each depth includes the shallower ones, so
	// Drilled is never newer than Decoded, and Decoded is never newer than Listed.
	Listed  *Verification `cbor:"11,keyasint,omitempty"`
	Decoded *Verification `cbor:"12,keyasint,omitempty"`
	Drilled *Verification `cbor:"13,keyasint,omitempty"`

	Gapped LogTime `cbor:"14,keyasint,omitempty"` // when the latest gap was found
}

// Validate reports every error in a.
func (a *Archive) Validate() error {
	p := problems{noun: "archive"}
	if a.Timeline.IsZero() {
		p.missing("timeline")
	}
	if a.Sequence > 0 && (a.First == 0 || a.Last < a.First || a.Hash.IsZero()) {
		p.add("last", "segment %d cannot end at index %d, with hash %v and no entry missing since %d", a.Sequence, a.Last, a.Hash, a.First)
	}
	return p.err()
}

// Based reports whether the current run of segments has a base backup. Without a base, no point in
// the run can be restored.
func (a *Archive) Based() bool { return a.Backup != nil && a.Backup.Index+1 >= a.First }

// A Backup describes a backup that was uploaded to the destination.
type Backup struct {
	ID      string  `cbor:"1,keyasint"`           // manifest ID
	Index   uint64  `cbor:"2,keyasint"`           // index of the backed-up state
	LogTime LogTime `cbor:"3,keyasint"`           // log time of that state
	Taken   LogTime `cbor:"4,keyasint,omitempty"` // when it was recorded; set when applied
}

// maxBackupID is the maximum length of a backup ID, in bytes.
const maxBackupID = 64

// Validate reports every error in b.
func (b *Backup) Validate() error {
	p := problems{noun: "backup"}
	p.text("id", b.ID, maxBackupID, true)
	if b.Index == 0 {
		p.missing("index")
	}
	return p.err()
}

// A Depth is how thoroughly a backup was verified. The numbers are permanent.
type Depth uint8

const (
	DepthFiles  Depth = 1 // every object exists and has the expected size
	DepthDecode Depth = 2 // all data also passes its checksums, decrypts and decompresses
	DepthDrill  Depth = 3 // the backup was also restored and matches the cluster's digest
)

// String returns the name of the depth.
func (d Depth) String() string {
	switch d {
	case DepthFiles:
		return "files"
	case DepthDecode:
		return "decode"
	case DepthDrill:
		return "drill"
	}
	return fmt.Sprintf("depth %d", uint8(d))
}

// A Verification records a successful verification of a backup.
type Verification struct {
	Backup string  `cbor:"1,keyasint"` // backup ID
	Depth  Depth   `cbor:"2,keyasint"`
	TookMS uint64  `cbor:"3,keyasint,omitempty"` // duration in ms; for a drill, approximates the restore time
	At     LogTime `cbor:"4,keyasint,omitempty"` // when it was recorded; set when applied
}

// Validate reports every error in v.
func (v *Verification) Validate() error {
	p := problems{noun: "verification"}
	p.text("backup", v.Backup, maxBackupID, true)
	if v.Depth < DepthFiles || v.Depth > DepthDrill {
		p.add("depth", "is %d, must be from %d to %d", v.Depth, DepthFiles, DepthDrill)
	}
	return p.err()
}

// Verified returns this timeline's latest verification of at least depth d, or nil.
func (a *Archive) Verified(d Depth) *Verification {
	switch d {
	case DepthFiles:
		return a.Listed
	case DepthDecode:
		return a.Decoded
	}
	return a.Drilled
}

// MaxLabel is the maximum length of a label name, in bytes.
const MaxLabel = 64

// A Label is a named log position that can be used as a restore target.
type Label struct {
	Name     string    `cbor:"1,keyasint"`
	Timeline Timeline  `cbor:"2,keyasint,omitzero"`  // this and all later fields are set when applied
	Index    uint64    `cbor:"3,keyasint,omitempty"` // entry that created the label; restoring to it keeps the label
	LogTime  LogTime   `cbor:"4,keyasint,omitempty"`
	By       Principal `cbor:"5,keyasint,omitzero"`
	Revision uint64    `cbor:"6,keyasint,omitempty"`
}

// Validate reports every error in l.
func (l *Label) Validate() error { return ValidLabel(l.Name) }

// ValidLabel returns an error if name is not a valid label name. The rules are strict because the
// name becomes part of an object name.
func ValidLabel(name string) error {
	p := problems{noun: "label"}
	switch {
	case name == "":
		p.missing("name")
	case len(name) > MaxLabel:
		p.tooLong("name", len(name), MaxLabel)
	case !isLabel(name):
		p.add("name", "%q is not a valid label: use letters, digits, -, _ and ., not starting with .", name)
	}
	return p.err()
}

func isLabel(s string) bool {
	for i := range len(s) {
		switch c := s[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '-', c == '_', c == '.' && i > 0:
		default:
			return false
		}
	}
	return s != ""
}
