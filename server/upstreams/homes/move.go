package homes

import (
	"context"
	"errors"
	"io"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
)

// chunkBytes is the size of the parts in which the target of a move reads a home.
const chunkBytes = 1 << 20

var (
	opMove      = peer.Op[Transfer, Transferred](peerop.HomeMove)
	opReadChunk = peer.Op[chunkRequest, []byte](peerop.HomeChunk)
)

// A chunkRequest asks the source of a move for the next part of its stream. An empty response ends the stream.
type chunkRequest struct {
	ID       record.FilesID `cbor:"1,keyasint"`
	Transfer record.ID      `cbor:"2,keyasint"`
}

// Move copies a home from the node t.From to t.To, and binds it there. Any node can call it. The processes in the
// home finish their calls and stop, and new calls wait. After an error, one of the two nodes serves the whole home.
func (s *Store) Move(ctx context.Context, t Transfer) (result Transferred, err error) {
	if t.From == s.c.Self {
		result, err = s.send(ctx, t)
	} else {
		result, err = opMove.Call(ctx, s.node, t.From, t)
	}
	return result, transferError("move", t, err)
}

// send runs a move on its source.
func (s *Store) send(ctx context.Context, t Transfer) (Transferred, error) {
	f, err := s.transferable(ctx, t)
	if err != nil {
		return Transferred{}, err
	}
	if t.From != s.c.Self || t.To == s.c.Self {
		return Transferred{}, fault.New(fault.Invalid, "a move must be from node %s to another node", s.c.Self)
	}

	// A move that the target would reject must not stop a process.
	offer, err := s.offer(ctx, f)
	if err != nil {
		return Transferred{}, err
	}
	if _, err := opReceive.Call(ctx, s.node, t.To, offer); err != nil {
		return Transferred{}, err
	}

	result, err := s.runTransfer(ctx, t, record.ID{}, func(id record.ID, index uint64) (hometar.Size, error) {
		if err := failpoint.Eval("homes/begun"); err != nil {
			return hometar.Size{}, err
		}
		if err := s.stopProcesses(ctx, t.ID); err != nil {
			return hometar.Size{}, err
		}
		offer, err := s.offer(ctx, f)
		if err != nil {
			return hometar.Size{}, err
		}
		offer.Transfer = id
		offer.Index = index
		if err := s.stream(ctx, t.To, offer); err != nil {
			return hometar.Size{}, err
		}
		return offer.Size, failpoint.Eval("homes/sent")
	})
	if err != nil {
		return Transferred{}, err
	}
	return result, failpoint.Eval("homes/moved")
}

// offer describes the home of f on this node.
func (s *Store) offer(ctx context.Context, f record.Files) (homeOffer, error) {
	dirs := s.dirs(f.ID)
	if !s.holds(f.ID) {
		return homeOffer{}, fault.New(fault.Precondition, "it is missing on node %s", s.c.Self).
			WithHint("restore or discard it: mcpraft upstreams files %s --id %s, with --restore or --discard", f.ID.Alias, f.ID.Owner())
	}
	m, err := readMarker(dirs.Home)
	if err != nil {
		return homeOffer{}, err
	}
	summary, err := hometar.Survey(ctx, dirs)
	if fault.Of(err) == fault.TooLarge {
		return homeOffer{}, fault.As(err).
			WithHint("disable the upstream, copy the home to the other node yourself, and run: mcpraft upstreams files %s --node %s --to NODE", f.ID.Alias, s.c.Self)
	}
	if err != nil {
		return homeOffer{}, err
	}
	offer := homeOffer{Files: f, Size: summary.Size, Created: m.createdOr(f.Since), Restored: m.Restored}
	if m.Archived.Fingerprint == summary.Fingerprint() {
		offer.Archive = m.Archived.ID
	}
	return offer, nil
}

// stopProcesses lets the processes in the home id finish their calls, and waits until they have exited. A transfer
// must prevent further starts.
func (s *Store) stopProcesses(ctx context.Context, id record.FilesID) error {
	running := s.running(id)
	for _, h := range running {
		h.drain()
	}
	for _, h := range running {
		if err := wait.For(ctx, h.ended); err != nil {
			return err
		}
	}
	unlock := s.lockOwner(id)
	defer unlock()
	return s.examineCache(id) // a process can have ended with the node
}

// stream has the node to receive the home of an offer.
func (s *Store) stream(ctx context.Context, to string, offer homeOffer) error {
	id := offer.Files.ID
	reader, writer := io.Pipe()
	s.mu.Lock()
	s.transfers[keyOf(id)].stream = reader
	s.mu.Unlock()

	var crew supervise.Crew
	crew.Go(func() {
		_, err := hometar.Write(ctx, writer, s.dirs(id))
		writer.CloseWithError(err)
	})
	defer crew.Wait()
	defer reader.Close()
	_, err := opReceive.Call(ctx, s.node, to, offer)
	return err
}

// readChunk serves opReadChunk.
func (s *Store) readChunk(_ context.Context, _ peer.From, q chunkRequest) ([]byte, error) {
	var stream *io.PipeReader
	s.mu.Lock()
	if running := s.transfers[keyOf(q.ID)]; running != nil && running.id == q.Transfer {
		stream = running.stream
	}
	s.mu.Unlock()
	if stream == nil {
		return nil, fault.New(fault.Precondition, "node %s has ended the move", s.c.Self)
	}
	if err := failpoint.Eval("homes/chunk"); err != nil {
		return nil, err
	}
	chunk := make([]byte, chunkBytes)
	n, err := io.ReadFull(stream, chunk)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return chunk[:n], nil
	}
	if err != nil {
		return nil, fault.New(fault.Unavailable, "node %s cannot read it: %v", s.c.Self, err)
	}
	return chunk, nil
}
