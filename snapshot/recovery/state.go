package recovery

import (
	"errors"
	"iter"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/snapshot"
)

// StateOf returns a description of the state in v, for a snapshot or backup.
func StateOf(v *fsm.View) (snapshot.State, error) {
	sessions, err := v.SessionCount(0)
	if err != nil {
		return snapshot.State{}, err
	}
	upstreams, err := count(v.Upstreams(0, ""))
	if err != nil {
		return snapshot.State{}, err
	}
	tokens, err := count(v.Tokens(0, ""))
	if err != nil {
		return snapshot.State{}, err
	}
	meta := v.Meta()
	s := snapshot.State{
		Cluster: meta.ClusterID, ClusterName: meta.ClusterName, Timeline: meta.Timeline,
		Index: meta.Index, Term: meta.Term, LogTime: meta.LogTime, Digest: snapshot.Digest(meta.Digest),
		Counts: map[string]uint64{"sessions": sessions, "upstreams": upstreams, "tokens": tokens},

		ClockOffsets: meta.ClockOffsets,
	}
	if err := recordRootKeys(v, &s); err != nil {
		return snapshot.State{}, err
	}
	s.At = s.Date().Time()
	return s, s.Validate()
}

func count[T any](records iter.Seq2[T, error]) (n uint64, err error) {
	for _, err := range records {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// recordRootKeys records in s the root keys that seal the cluster's key ring, if a key ring exists.
func recordRootKeys(v *fsm.View, s *snapshot.State) error {
	ring, err := v.KeyRing()
	switch {
	case fault.Of(err) == fault.NotFound:
		return nil
	case err != nil:
		return err
	case seal.IsForAll(ring.Sealed):
		s.RingKeys, err = seal.SealedFor(ring.Sealed)
	default:
		s.RootKey, err = seal.SealedBy(ring.Sealed)
	}
	return err
}

// InspectDir calls use with the restored state in dir.
func InspectDir(fs vfs.FS, dir string, use func(*fsm.View) error) error {
	m, err := fsm.OpenReadOnly(dir, fsm.Options{FS: fs})
	if err != nil {
		return err
	}
	return errors.Join(inspect(m, use), m.Close())
}

// Amend applies additional commands to the restored state in dir, as if they were new log entries.
// The decide function inspects the state and returns the commands, if any. If the state machine
// rejects a command, Amend returns an error and leaves the state partly amended, and the caller
// must discard it.
func Amend(fs vfs.FS, dir string, actor record.Principal, decide func(*fsm.View) ([]fsm.Command, error)) (err error) {
	m, err := fsm.Open(dir, fsm.Options{FS: fs})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	view, err := m.View()
	if err != nil {
		return err
	}
	commands, err := decide(view)
	view.Close()
	if err != nil {
		return err
	}
	for _, c := range commands {
		if err := applyProposal(m, fsm.Proposal{Actor: actor, Command: c}); err != nil {
			return err
		}
	}
	return m.Sync()
}

func applyProposal(m *fsm.Machine, p fsm.Proposal) error {
	meta := m.Meta()
	entry := fsm.Envelope{Time: meta.LogTime + 1, Proposals: []fsm.Proposal{p}}
	data, err := entry.Encode()
	if err != nil {
		return err
	}
	results, err := m.Apply([]fsm.Entry{{Index: meta.Index + 1, Term: meta.Term, Data: data}})
	if err != nil {
		return err
	}
	for _, outcome := range results[0] {
		if err := outcome.Err(); err != nil {
			return err
		}
	}
	return nil
}
