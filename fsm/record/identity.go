package record

import (
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Scope partitions the keys of the state. It is always 0 until multi-tenancy is supported. It also
// allows the state to be split across Raft groups later without a format change.
type Scope uint32

// An ID is a random 128-bit identifier for a cluster, disk, process or producer. The zero value
// means unset. Its text form is 32 lowercase hexadecimal digits.
type ID [16]byte

// IsZero reports whether id is unset.
func (id ID) IsZero() bool { return id == ID{} }

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// Short returns the first eight digits of id, for display. The result is not unique.
func (id ID) Short() string { return id.String()[:8] }

// ParseID parses the text form of an ID.
func ParseID(s string) (ID, error) {
	var id ID
	if len(s) != 2*len(id) {
		return ID{}, fmt.Errorf("invalid ID %q: has %d characters, must be %d hexadecimal digits", s, len(s), 2*len(id))
	}
	if _, err := hex.Decode(id[:], []byte(s)); err != nil {
		return ID{}, fmt.Errorf("id %q: %w", s, err)
	}
	return id, nil
}

// MarshalText returns the text form of id, which is used in JSON and YAML.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

func (id *ID) UnmarshalText(b []byte) (err error) {
	*id, err = ParseID(string(b))
	return err
}

// UnmarshalCBOR decodes a byte string of exactly 16 bytes. The CBOR library would otherwise pad or
// truncate other lengths.
func (id *ID) UnmarshalCBOR(data []byte) error { return DecodeFixed(id[:], data) }

// A Timeline identifies one history of the log. Every recovery starts a new timeline with the next
// number and a random salt, so that two recoveries of the same cluster never share a timeline. Its
// text form is "number-salt", as in "2-5f3a90c1".
type Timeline struct {
	Number uint32 `cbor:"1,keyasint" merge:"merged"`
	Salt   uint32 `cbor:"2,keyasint" merge:"merged"`
}

// IsZero reports whether t is unset.
func (t Timeline) IsZero() bool { return t == Timeline{} }

func (t Timeline) String() string { return fmt.Sprintf("%d-%08x", t.Number, t.Salt) }

// ParseTimeline parses the text form of a Timeline.
func ParseTimeline(s string) (Timeline, error) {
	number, salt, ok := strings.Cut(s, "-")
	if ok && len(salt) == 8 {
		n, errN := strconv.ParseUint(number, 10, 32)
		x, errX := strconv.ParseUint(salt, 16, 32)
		if errN == nil && errX == nil {
			return Timeline{Number: uint32(n), Salt: uint32(x)}, nil
		}
	}
	return Timeline{}, fmt.Errorf("timeline %q is not of the form number-xxxxxxxx", s)
}

// MarshalText returns the text form of t, which is used in JSON.
func (t Timeline) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

func (t *Timeline) UnmarshalText(b []byte) (err error) {
	*t, err = ParseTimeline(string(b))
	return err
}

// LogTime is the timestamp of a log entry, with milliseconds since the Unix epoch in the upper 48
// bits and a counter in the lower 16. It always increases, because the state machine uses
// max(previous + 1, the leader's timestamp). It can be ahead of the date; see ClockOffsets.
type LogTime uint64

// LogTimeAt returns the first LogTime in t's millisecond, or 0 for a time before 1970.
func LogTimeAt(t time.Time) LogTime {
	ms := t.UnixMilli()
	if ms < 0 {
		return 0
	}
	return LogTime(uint64(ms) << 16)
}

// Time returns t in UTC, with millisecond precision.
func (t LogTime) Time() time.Time { return time.UnixMilli(int64(t >> 16)).UTC() }

// Add returns t+d with millisecond precision, saturating at the bounds of LogTime.
func (t LogTime) Add(d time.Duration) LogTime {
	ms := int64(t>>16) + d.Milliseconds()
	if ms < 0 {
		return 0
	}
	if ms >= 1<<48 {
		return math.MaxUint64
	}
	return LogTime(uint64(ms)<<16 | uint64(t)&0xffff)
}

// Sub returns t-u with millisecond precision.
func (t LogTime) Sub(u LogTime) time.Duration {
	return time.Duration(int64(t>>16)-int64(u>>16)) * time.Millisecond
}

// Digest is the 128-bit incremental hash of the replicated state.
type Digest [16]byte

func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// UnmarshalCBOR decodes a byte string of exactly 16 bytes.
func (d *Digest) UnmarshalCBOR(data []byte) error { return DecodeFixed(d[:], data) }

// A Principal is an authenticated caller. The zero value has no meaning: an empty issuer or subject
// is always invalid.
type Principal struct {
	Issuer  string `cbor:"1,keyasint" json:"issuer" merge:"merged"`
	Subject string `cbor:"2,keyasint" json:"subject" merge:"merged"`
}

// NodeIssuer is the issuer for actions that the cluster performs itself. No token is ever issued
// for it, and no token issuer may use the name.
const NodeIssuer = "node"

func (p Principal) String() string { return p.Issuer + "#" + p.Subject }

// Validate reports every error in p.
func (p Principal) Validate() error {
	problems := problems{noun: "principal"}
	problems.principal("principal", p)
	return problems.err()
}

func (p *problems) principal(field string, v Principal) {
	if !isPrincipalPart(v.Issuer) {
		p.text(field+".issuer", v.Issuer, MaxPrincipal, true)
	}
	if !isPrincipalPart(v.Subject) {
		p.text(field+".subject", v.Subject, MaxPrincipal, true)
	}
}

// isPrincipalPart is a fast path for valid values. If it returns false, problems.text does the full
// check.
func isPrincipalPart(s string) bool { return s != "" && len(s) <= MaxPrincipal && isPlain(s) }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
