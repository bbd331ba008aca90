package fsm

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// maxConfiguration is the maximum size of an encoded Raft configuration, in bytes.
const maxConfiguration = 64 << 10

// Meta describes the state as a whole, including the last entry that it reflects. It is written in
// the same batch as that entry's effects, so the two are always consistent. It is not part of the
// digest.
type Meta struct {
	Index              uint64          `cbor:"1,keyasint,omitempty"` // index of the last applied entry
	Term               uint64          `cbor:"2,keyasint,omitempty"` // term of that entry
	LogTime            record.LogTime  `cbor:"3,keyasint,omitempty"` // time of the last applied envelope
	Digest             record.Digest   `cbor:"4,keyasint,omitzero"`  // digest of all replicated keys and values
	Revision           uint64          `cbor:"5,keyasint,omitempty"` // number of accepted commands
	ClusterVersion     uint32          `cbor:"6,keyasint,omitempty"` // 0 until the cluster is initialized
	ClusterID          record.ID       `cbor:"7,keyasint,omitzero"`
	ClusterName        string          `cbor:"8,keyasint,omitempty"`
	Timeline           record.Timeline `cbor:"9,keyasint,omitzero"`
	CheckedIndex       uint64          `cbor:"10,keyasint,omitempty"` // index of the latest digest check
	SinceCheck         uint64          `cbor:"11,keyasint,omitempty"` // commands accepted since that check, excluding housekeeping
	Configuration      []byte          `cbor:"12,keyasint,omitempty"` // opaque Raft configuration; do not modify
	ConfigurationIndex uint64          `cbor:"13,keyasint,omitempty"` // index of the entry that carried Configuration

	ClockOffsets record.ClockOffsets `cbor:"14,keyasint,omitempty"` // convert log times to dates; do not modify
}

// writeMeta writes m to w. The configuration rarely changes and may be large, so it is stored under
// a separate key.
func writeMeta(w pebble.Writer, m Meta, withConfiguration bool) error {
	if withConfiguration {
		data, err := record.Marshal(m.Configuration)
		if err != nil {
			return err
		}
		if err := w.Set(keyConfiguration, data, nil); err != nil {
			return err
		}
	}
	m.Configuration = nil
	data, err := record.Marshal(m)
	if err != nil {
		return err
	}
	return w.Set(keyMeta, data, nil)
}

// readMeta reads the Meta from r. A database that has never applied an entry has the zero Meta. If
// known has the same configuration, the result shares its bytes.
func readMeta(r pebble.Reader, known *Meta) (Meta, error) {
	var m Meta
	if _, err := readRecord(r, keyMeta, &m); err != nil {
		return Meta{}, err
	}
	if known != nil && known.ConfigurationIndex == m.ConfigurationIndex {
		m.Configuration = known.Configuration
		return m, nil
	}
	_, err := readRecord(r, keyConfiguration, &m.Configuration)
	return m, err
}

// readRecord decodes the record under key into v and reports whether it exists.
func readRecord(r pebble.Reader, key []byte, v any) (bool, error) {
	data, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, readFault(key, err)
	}
	defer closer.Close()
	if err := record.Unmarshal(data, v); err != nil {
		return false, decodeFault(key, err)
	}
	return true, nil
}

func readFault(key []byte, err error) error {
	return unreadable(fmt.Sprintf("the state under key %x", key), err)
}

// unreadable classifies a read error. Running out of file descriptors or memory is Unavailable,
// because a retry may succeed. Any other error means a corrupt state or a failing disk and is
// Integrity.
func unreadable(what string, err error) error {
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) {
		return fault.New(fault.Unavailable, "cannot read %s right now: %w", what, err)
	}
	return fault.New(fault.Integrity, "cannot read %s: %w", what, cause(err)).
		WithHint("check the disk; if the state is damaged, re-seed this node from its peers")
}

func decodeFault(key []byte, err error) error {
	return fault.New(fault.Integrity, "cannot decode the state under key %x: %w", key, err).
		WithHint("if the state is damaged, re-seed this node from its peers; if a newer release wrote it, start the node with that release")
}
