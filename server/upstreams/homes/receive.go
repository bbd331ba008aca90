package homes

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	// incomingName names the directory of the homes that this node is extracting.
	incomingName = "incoming"

	// chunkTimeout is the time for the source of a move to send one chunk.
	chunkTimeout = 30 * time.Second
)

var opReceive = peer.Op[homeOffer, struct{}](peerop.HomeReceive)

// A homeOffer describes a home to the target of a transfer.
type homeOffer struct {
	Files   record.Files   `cbor:"1,keyasint"`
	Size    hometar.Size   `cbor:"2,keyasint,omitzero"`
	Created record.LogTime `cbor:"3,keyasint,omitempty"` // as in the source's marker
	Archive record.ID      `cbor:"4,keyasint,omitzero"`  // that has the same contents, if any

	Transfer record.ID `cbor:"5,keyasint,omitzero"`  // without it, the target only checks that it would accept the home
	Index    uint64    `cbor:"6,keyasint,omitempty"` // of the entry that has begun the transfer

	Restored restoredMark `cbor:"7,keyasint,omitzero"` // without At if this transfer is the restore
}

// serveReceive serves opReceive on the target of a move.
func (s *Store) serveReceive(ctx context.Context, _ peer.From, offer homeOffer) (struct{}, error) {
	if err := offer.Files.Validate(); err != nil {
		return struct{}{}, err
	}
	if offer.Transfer.IsZero() {
		return struct{}{}, s.checkOffer(ctx, offer)
	}
	source := &chunkReader{next: func() ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
		defer cancel()
		return opReadChunk.Call(ctx, s.node, offer.Files.Node, chunkRequest{ID: offer.Files.ID, Transfer: offer.Transfer})
	}}
	return struct{}{}, s.receive(ctx, offer, source)
}

// A chunkReader reads the chunks that next returns, up to an empty chunk.
type chunkReader struct {
	next   func() ([]byte, error)
	unread []byte
}

func (r *chunkReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		chunk, err := r.next()
		if err != nil {
			return 0, err
		}
		if len(chunk) == 0 {
			return 0, io.EOF
		}
		r.unread = chunk
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// checkOffer returns an error if this node could not store or serve a home.
func (s *Store) checkOffer(ctx context.Context, offer homeOffer) error {
	if s.c.Dir == "" || s.leaving() {
		return fault.New(fault.Unavailable, "node %s accepts no homes now", s.c.Self).WithHint("choose another node, or wait until it has restarted")
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return err
	}
	view.Close()
	if _, err := s.markerFor(ctx, &offer.Files); err != nil {
		return err
	}
	release, err := s.reserveRoom(offer.Size)
	if err != nil {
		return err
	}
	release()
	s.disk.acquire()
	defer s.disk.release()
	return s.checkVacant(ctx, offer.Files.ID)
}

// checkVacant returns an error if a received home would replace files of id. s.disk must be held.
func (s *Store) checkVacant(ctx context.Context, id record.FilesID) error {
	if err := s.settle(ctx, id); err != nil {
		return err
	}
	if !hasFiles(s.path(id)) {
		return nil
	}
	return fault.New(fault.Conflict, "node %s has another copy of it", s.c.Self).
		WithHint("choose another node, or decide about that copy; to see it, run: mcpraft upstreams files %s --node %s", id.Alias, s.c.Self)
}

// reserveRoom counts size against the free disk space until release is called. Concurrent copies of homes therefore
// cannot fill the disk together.
func (s *Store) reserveRoom(size hometar.Size) (release func(), err error) {
	change := func(sign int64) hometar.Size {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.reserved.Bytes += sign * size.Bytes
		s.reserved.Files += sign * size.Files
		return s.reserved
	}
	total := change(1)
	release = func() { change(-1) }
	if s.c.HasRoom != nil && !s.c.HasRoom(total.Bytes, total.Files) {
		release()
		return nil, fault.New(fault.Quota, "node %s has no room for %d MiB in %d files", s.c.Self, size.Bytes>>20, size.Files).
			WithHint("enlarge the disk of its upstreams.sandbox.dir, or free space there")
	}
	return release, nil
}

// receive extracts the home of a transfer from stream, and installs it.
func (s *Store) receive(ctx context.Context, offer homeOffer, stream io.Reader) error {
	id := offer.Files.ID
	if err := s.catchUp(ctx, offer.Index, keyOf(id)); err != nil {
		return err
	}
	m, err := s.markerFor(ctx, &offer.Files)
	if err != nil {
		return err
	}
	release, err := s.reserveRoom(offer.Size)
	if err != nil {
		return err
	}
	defer release()

	staging, err := s.createStaging()
	if err != nil {
		return err
	}
	defer func() { _ = s.moveToTrash(staging) }() // on error, the next start deletes it
	dirs, err := hometar.Extract(ctx, stream, staging, offer.Size)
	if _, isFault := errors.AsType[*fault.Error](err); err != nil && !isFault {
		return fault.New(fault.Unavailable, "node %s cannot store it: %v", s.c.Self, err)
	}
	if err != nil {
		return err
	}
	if err := failpoint.Eval("homes/extracted"); err != nil {
		return err
	}

	m.Created = offer.Created
	if !offer.Archive.IsZero() { // the next backup can skip the home
		summary, err := hometar.Survey(ctx, dirs)
		if err != nil {
			return err
		}
		m.Archived = archivedMark{ID: offer.Archive, Fingerprint: summary.Fingerprint()}
	}
	if err := s.install(ctx, offer, m, dirs); err != nil {
		return err
	}
	return failpoint.Eval("homes/installed")
}

// createStaging returns a new directory for a temporary copy of a home. Its first call deletes what an earlier process
// has left.
func (s *Store) createStaging() (string, error) {
	s.clearStaging()
	parent := filepath.Join(s.c.Dir, incomingName)
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "")
}

// clearStaging deletes the temporary copies that an earlier process has left.
func (s *Store) clearStaging() {
	s.stagingCleared.Do(func() {
		if s.c.Dir != "" {
			_ = s.moveToTrash(filepath.Join(s.c.Dir, incomingName)) // on error, they only use space
		}
	})
}

// install moves an extracted home into place. Its marker comes first, so that the copy never counts as this node's own.
func (s *Store) install(ctx context.Context, offer homeOffer, m marker, dirs hometar.Dirs) error {
	id := offer.Files.ID
	home := s.path(id)
	unlock := s.lockOwner(id)
	defer unlock()
	s.disk.acquire()
	defer s.disk.release()
	if err := s.checkVacant(ctx, id); err != nil {
		return err
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	defer s.requestReview(keyOf(id))

	s.abandonAll(s.open[keyOf(id)])
	if err := s.moveToTrash(home, home+readySuffix); err != nil {
		return err
	}
	m.Received = view.Meta().LogTime
	m.Restored = offer.Restored
	if m.Restored.From != 0 && m.Restored.At == 0 {
		m.Restored.At = m.Received
	}
	m.Incoming = incomingMark{Transfer: offer.Transfer, Index: offer.Index, Timeline: view.Meta().Timeline}
	if err := m.write(home); err != nil {
		return err
	}
	if err := failpoint.Eval("homes/marked"); err != nil {
		return err
	}
	if dirs.Cache != "" {
		if err := s.moveToTrash(home + cacheSuffix); err != nil {
			return err
		}
		if err := os.Rename(dirs.Cache, home+cacheSuffix); err != nil {
			return err
		}
	}
	return durable.Rename(durable.OS, dirs.Home, home)
}

// settleIncoming decides about a received copy whose transfer has ended. It returns the new marker, which is the
// zero value if the copy is deleted. s.disk must be held.
func (s *Store) settleIncoming(view *fsm.View, f *record.Files, id record.FilesID, m marker) (marker, error) {
	incoming := m.Incoming
	sameHistory := incoming.Timeline == view.Meta().Timeline
	undecided := view.Meta().Index < incoming.Index || f.Transfer.ID == incoming.Transfer
	if incoming.Transfer.IsZero() || sameHistory && undecided {
		return m, nil
	}

	// After a restore of the cluster, the outcome is unknown.
	home := s.path(id)
	_, wasBound := f.FormerOn(s.c.Self)
	if f.Node == s.c.Self || wasBound || !sameHistory {
		m.Incoming = incomingMark{}
		return m, m.write(home)
	}
	if err := s.moveToTrash(home, home+cacheSuffix); err != nil {
		return m, err
	}
	if exists(home + movedSuffix) { // a discard must still find that copy
		m.Incoming = incomingMark{}
		m.Paths = nil
		return m, m.write(home)
	}
	return marker{}, confine.RemoveAll(home + markerSuffix)
}
