package snapshot

import (
	"encoding/hex"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// A State describes the state in a snapshot. The values are as reported by the writer; a drill
// checks them against the restored state.
type State struct {
	Cluster     record.ID         `json:"cluster"`
	ClusterName string            `json:"cluster_name"`
	Timeline    record.Timeline   `json:"timeline"`
	Index       uint64            `json:"index"` // index of the last entry included
	Term        uint64            `json:"term"`
	LogTime     record.LogTime    `json:"log_time,string"`
	At          time.Time         `json:"at"`               // the date of LogTime; set when written
	Digest      Digest            `json:"digest"`           // the state machine's digest
	Counts      map[string]uint64 `json:"counts,omitempty"` // by record kind, such as sessions or upstreams; informational

	// RootKey identifies the key in the cluster's key file (auth.key_file) that seals the key ring.
	// A restore without that key loses the data that the key ring protects. It is zero if the
	// cluster has no key ring yet or an older version wrote the snapshot.
	RootKey seal.KeyID `json:"root_key,omitzero"`

	// RingKeys replaces RootKey if the key ring is sealed for several root keys, a hardware token,
	// a KMS or a recovery kit. Release 0.1 rejects this field, but it does not support the
	// cluster version of such a state anyway.
	RingKeys []seal.KeyID `json:"ring_keys,omitempty"`

	// ClockOffsets convert the log times of the state to dates. Only states from cluster version 9 have any.
	ClockOffsets record.ClockOffsets `json:"clock_offsets,omitempty"`
}

// RootKeys returns the keys that can each open the cluster's key ring, or nil if they are unknown.
func (s State) RootKeys() []seal.KeyID {
	if s.RootKey != (seal.KeyID{}) {
		return []seal.KeyID{s.RootKey}
	}
	return s.RingKeys
}

// maxCounts is the maximum number of entries in State.Counts.
const maxCounts = 64

// Validate returns an error if s is not a valid snapshot description.
func (s State) Validate() error {
	switch {
	case s.Cluster.IsZero() || s.Timeline.IsZero():
		return fault.New(fault.Invalid, "a snapshot needs a cluster and a timeline")
	case s.Index == 0:
		return fault.New(fault.Invalid, "a snapshot must have an index of at least 1")
	case !s.At.IsZero() && !s.At.Equal(s.Date().Time()):
		return fault.New(fault.Invalid, "log time %d does not match %v", s.LogTime, s.At)
	case len(s.Counts) > maxCounts:
		return fault.New(fault.Invalid, "a snapshot can have at most %d counts, not %d", maxCounts, len(s.Counts))
	}
	if err := s.ClockOffsets.Validate(); err != nil {
		return err
	}
	return record.ValidCluster(s.ClusterName)
}

// A Digest is the state machine's digest of its state. It is opaque to this package. Its text form
// is hexadecimal.
type Digest [16]byte

func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// MarshalText returns the text form of d, which is used in JSON.
func (d Digest) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

func (d *Digest) UnmarshalText(b []byte) error { return decodeHex("digest", d[:], b) }

// A Hash is a SHA-256 hash. Its text form is hexadecimal.
type Hash [32]byte

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText returns the text form of h, which is used in JSON.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

func (h *Hash) UnmarshalText(b []byte) error { return decodeHex("hash", h[:], b) }

func decodeHex(what string, into, text []byte) error {
	if len(text) != 2*len(into) {
		return fmt.Errorf("%s has %d characters, must be %d hexadecimal digits", what, len(text), 2*len(into))
	}
	if _, err := hex.Decode(into, text); err != nil {
		return err
	}
	if hex.EncodeToString(into) != string(text) { // otherwise a bit flip that changes case would go undetected
		return fmt.Errorf("%s must be lowercase", what)
	}
	return nil
}
