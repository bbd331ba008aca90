package session

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	readBytes = 1 << 20          // event bytes per response from the owner
	readWait  = 10 * time.Second // how long the owner waits for an event
	readSlack = 5 * time.Second  // extra time for the response to arrive
	maxEvent  = 32 << 20         // size limit for an event from another node, in bytes

	// maxRemoteReads limits this node's concurrent long polls on other nodes' streams, because the
	// call slots of a peer connection are shared (docs/format/peer.md). Further streams are polled
	// every remotePollInterval.
	maxRemoteReads     = 64
	remotePollInterval = time.Second
)

// A replay reads the rest of a call's stream, locally or from the owning node.
type replay interface {
	// read waits for the next events and returns them. done is true with the last event. If no
	// events arrive in time, it returns none and a nil error.
	read(ctx context.Context) (list []event, done bool, err error)
}

// A localReplay reads from a ring on this node.
type localReplay struct {
	st             *stream
	reader, offset uint64
}

func (l *localReplay) read(ctx context.Context) (list []event, done bool, err error) {
	list, done, err = l.st.read(ctx, l.reader, l.offset, readBytes)
	if len(list) > 0 {
		l.offset = list[len(list)-1].offset + 1
	}
	return list, done, err
}

// localReader attaches a reader to a stream on this node.
func (s *Sessions) localReader(session string, id record.ID, after uint64) (*localReplay, error) {
	st := s.localStream(session, id)
	if st == nil {
		return nil, errUnknownStream
	}
	if st.id != id {
		after = 0 // after refers to the stream that st replaced
	}
	reader, offset, err := st.attach(after)
	if err != nil {
		return nil, err
	}
	return &localReplay{st: st, reader: reader, offset: offset}, nil
}

func (s *Sessions) localStream(session string, id record.ID) *stream {
	sh := s.shard(session)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	h := sh.hubs[session]
	if h == nil {
		return nil
	}
	if t := h.takeovers[id]; t != nil && !t.successor.IsZero() {
		id = t.successor
	}
	if c := h.calls[id]; c != nil {
		return c.stream
	}
	return h.retained[id]
}

// A remoteReplay reads from a ring on another node.
type remoteReplay struct {
	s    *Sessions
	node string
	q    readRequest
	part []byte // fragments received of the current event
}

func (m *remoteReplay) read(ctx context.Context) (list []event, done bool, err error) {
	a, err := m.await(ctx)
	if !isDefinite(err) {
		a, err = m.retryFetch(ctx, err)
	}
	if err != nil {
		return nil, false, err
	}
	for i := range a.Events {
		e, whole, err := m.assemble(&a.Events[i])
		if err != nil || !whole {
			return list, false, err
		}
		list = append(list, e)
		m.q.Offset = e.offset + 1
	}
	return list, a.Done, nil
}

// await long-polls the other node if a slot is free. Otherwise it polls once and sleeps for
// remotePollInterval if there are no events.
func (m *remoteReplay) await(ctx context.Context) (readResponse, error) {
	if m.s.remoteReads.TryAcquire(1) {
		defer m.s.remoteReads.Release(1)
		return m.fetch(ctx, readWait)
	}
	a, err := m.fetch(ctx, 0)
	if err != nil || len(a.Events) > 0 || a.Done {
		return a, err
	}
	_ = wait.Sleep(ctx, remotePollInterval)
	return a, nil
}

// fetch reads from the other node, which waits up to wait for events.
func (m *remoteReplay) fetch(ctx context.Context, wait time.Duration) (readResponse, error) {
	m.q.Wait = uint32(wait / time.Millisecond)
	limited, cancel := context.WithTimeout(ctx, wait+readSlack)
	defer cancel()
	a, err := opRead.Call(limited, m.s.node, m.node, m.q)
	return a, asStreamError(err)
}

// retryFetch retries a read that failed with err, for up to ownerTimeout. Connections can break,
// and repeating a read loses nothing.
func (m *remoteReplay) retryFetch(ctx context.Context, err error) (a readResponse, _ error) {
	for until := time.Now().Add(ownerTimeout); !isDefinite(err) && time.Now().Before(until); {
		if wait.Sleep(ctx, ownerRetry) != nil {
			return a, ctx.Err()
		}
		a, err = m.fetch(ctx, 0)
	}
	return a, err
}

// isDefinite reports whether err is nil or a definite result from the other node, as opposed to a
// communication failure.
func isDefinite(err error) bool {
	return settled(err) || errors.Is(err, errSuperseded) || errors.Is(err, errUnknownStream)
}

// assemble reassembles a fragmented event. whole is true once the event is complete.
func (m *remoteReplay) assemble(w *wireEvent) (e event, whole bool, err error) {
	e = event{offset: w.Offset, sequence: w.Sequence, id: w.ID, data: w.Data, last: w.Last}
	if w.Size == 0 {
		return e, true, nil
	}
	if w.Size > maxEvent || len(w.Data) == 0 || len(m.part)+len(w.Data) > w.Size {
		return e, false, fault.New(fault.Internal, "node %s sent inconsistent parts of an event", m.node)
	}
	m.part = append(m.part, w.Data...)
	m.q.Offset, m.q.At = w.Offset, len(m.part)
	if len(m.part) < w.Size {
		return e, false, nil
	}
	e.data, m.part, m.q.At = m.part, nil, 0
	return e, true, nil
}

// serveRead serves the events of a local stream to another node.
func (s *Sessions) serveRead(ctx context.Context, _ peer.From, q readRequest) (readResponse, error) {
	if q.Reader == 0 {
		s.awaitTakeover(ctx, q.Session, q.Stream)
		here, err := s.localReader(q.Session, q.Stream, q.Sequence)
		if err != nil {
			return readResponse{}, err
		}
		return readResponse{Reader: here.reader, Offset: here.offset}, nil
	}
	st := s.localStream(q.Session, q.Stream)
	switch {
	case st == nil && s.isLocalStream(q.Stream):
		return readResponse{}, errTorn
	case st == nil: // the process that owned it is gone
		return readResponse{}, errUnknownStream
	}
	ctx, cancel := context.WithTimeout(ctx, min(time.Duration(q.Wait)*time.Millisecond, readWait))
	defer cancel()
	list, done, err := st.read(ctx, q.Reader, q.Offset, readBytes)
	if err != nil && ctx.Err() == nil {
		return readResponse{}, err
	}
	return wireEvents(list, done, q.At)
}

// wireEvents builds a response from list. An oversized event is sent in fragments, starting at byte
// at.
func wireEvents(list []event, done bool, at int) (readResponse, error) {
	a := readResponse{Done: done}
	for i := range list {
		e := &list[i]
		w := wireEvent{Offset: e.offset, Sequence: e.sequence, ID: e.id, Data: e.data, Last: e.last}
		if i == 0 && at > len(e.data) {
			return a, fault.New(fault.Invalid, "the event has %d bytes, not %d", len(e.data), at)
		}
		if i == 0 && len(e.data) > readBytes {
			part := e.data[at:min(at+readBytes, len(e.data))]
			w.Data, w.Size = part, len(e.data)
			a.Events = append(a.Events, w)
			a.Done = done && len(list) == 1 && at+len(part) == len(e.data)
			return a, nil
		}
		if len(e.data) > readBytes { // goes first in the next response
			a.Done = false
			return a, nil
		}
		a.Events = append(a.Events, w)
	}
	return a, nil
}

// asStreamError maps an error from a stream's owner back to its sentinel error.
func asStreamError(err error) error {
	switch fault.Of(err) {
	case fault.MethodNotAllowed:
		return errFinished
	case fault.NotFound:
		return errTorn
	case fault.Conflict:
		return errSuperseded
	case fault.Precondition, fault.Unsupported:
		return errUnknownStream
	}
	return err
}
