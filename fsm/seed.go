package fsm

import (
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// An Origin is the input from which Seed builds a recovered state.
type Origin struct {
	Stream io.Reader // a snapshot stream; nil for an empty state

	// Settle is called with the stream's Meta after the whole stream is verified. It returns the
	// Meta of the new state, which is on a new timeline. Any change to the digest is ignored. An
	// error rejects the stream.
	Settle func(Meta) (Meta, error)

	// Revive restarts the TTL of every live session at this time, or just after the stream's log
	// time if that is later. It acts like one TouchSessions command applied after the stream, and
	// takes a new index, log time and revision. Zero leaves sessions unchanged.
	Revive record.LogTime
}

// A Seeded describes the state that Seed created.
type Seeded struct {
	Meta
	Revived uint64 // number of sessions whose TTL was restarted
}

// Seed creates a recovered state in dir, which must not already contain state. It reads the stream
// once and writes each pair once, in order, bypassing the WAL. Its memory use is bounded for any
// stream. If Seed returns nil, the state is valid and durable. After an error, the contents of dir
// must be discarded.
func Seed(dir string, options Options, from Origin) (Seeded, error) {
	o := options.withDefaults()
	if err := durable.MkdirAll(o.FS, dir, 0o700); err != nil {
		return Seeded{}, err
	}
	if err := checkNoState(o.FS, dir); err != nil {
		return Seeded{}, err
	}
	blocks := newBlockCache(o)
	defer blocks.Unref()
	var seeded Seeded
	var sessions *activityReset
	if from.Revive != 0 {
		sessions = &activityReset{now: from.Revive}
	}
	s, err := buildStore(dir, firstDB+1, o, blocks, from.Stream, sessions, func(stream Meta) (meta Meta, err error) {
		if meta, err = from.Settle(stream); err != nil {
			return meta, err
		}
		if meta.Digest = stream.Digest; sessions != nil {
			meta = sessions.finish(meta)
			seeded.Revived = sessions.count
		}
		seeded.Meta = meta
		return meta, nil
	})
	if err != nil {
		return Seeded{}, err
	}
	s.release()
	<-s.drained
	if s.err != nil {
		return Seeded{}, s.err
	}
	return seeded, writePointer(o.FS, dir, s.number)
}

// checkNoState returns an error if dir contains a Machine's files.
func checkNoState(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == pointerName || strings.HasPrefix(name, dbPrefix) {
			return fault.New(fault.Conflict, "%s already contains state: %s", dir, name).
				WithHint("specify a new directory")
		}
	}
	return nil
}

// An activityReset sets the last activity of every live session in a stream to the same time, and
// tracks the effect on the digest.
type activityReset struct {
	now   record.LogTime
	count uint64
	hash  hasher
	delta sum // change to the digest
}

// begin ensures that r.now is later than every change in the stream.
func (r *activityReset) begin(m Meta) { r.now = max(r.now, m.LogTime+1) }

// pair returns p, with an updated last activity if p is a live session.
func (r *activityReset) pair(p pair) (pair, error) {
	if tableID(p.key[0]) != tableSession {
		return p, nil
	}
	var s record.Session
	if err := record.Unmarshal(p.value, &s); err != nil {
		return p, decodeFault(p.key, err)
	}
	if !s.State.Live() || s.LastActive >= r.now {
		return p, nil
	}
	s.LastActive = r.now
	value, err := record.Marshal(&s)
	if err != nil {
		return p, decodeFault(p.key, err)
	}
	r.delta.sub(r.hash.pair(p.key, p.value))
	r.delta.add(r.hash.pair(p.key, value))
	r.count++
	return pair{p.key, value}, nil
}

// finish returns m updated to reflect the reset.
func (r *activityReset) finish(m Meta) Meta {
	digest := sumOf(m.Digest)
	digest.add(r.delta)
	m.Index, m.Revision, m.LogTime, m.Digest = m.Index+1, m.Revision+1, r.now, digest.digest()
	return m
}
