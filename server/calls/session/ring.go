package session

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Limits on the events retained for resumption. At the stream limit, the oldest events are dropped.
// At the session, principal or node limit (Config.RingBytes), older results are evicted. If that makes no room,
// an event is sent but not retained.
const (
	maxStreamEvents      = 256
	maxStreamBytes       = 20 << 20 // room for a 16 MiB response and other events
	maxSessionBytes      = 40 << 20
	maxRetained          = 64               // finished calls per session
	retentionPeriod      = 5 * time.Minute  // retention of a finished call's events
	shortRetentionPeriod = 30 * time.Second // retention for a short call; see Call.classify
	readerLease          = 15 * time.Second
	eventOverhead        = 128 // bytes in addition to the data
	transientPerLoop     = 128 // events without an ID queued for a reader
)

// An event is one message of a stream.
type event struct {
	offset   uint64 // position among all events of the stream
	sequence uint64 // position among events with an ID, from 1; 0 without an ID
	id       string // as sent to the client; "" if none
	data     []byte
	last     bool // the call's response
}

func (e *event) size() int64 { return int64(len(e.data) + len(e.id) + eventOverhead) }

func (e *event) sse() sse.Event { return sse.Event{ID: e.id, HasID: e.id != "", Data: e.data} }

// A stream is the sequence of events for one call. Events are written to the POST's transport until
// it disconnects or the client resumes. A reader that resumes the stream takes over from the
// transport or from the previous reader.
//
// Lock order: sending, then mu. sending is held during writes to the transport, which keeps events
// in order. mu is held only briefly.
type stream struct {
	id      record.ID
	session string // record ID
	request mcp.ID
	owner   string // node named in the stream's tokens
	keys    Keys
	ids     bool // events can have IDs
	prime   bool // start with an empty priming event

	events    *budget
	principal record.Principal // charged in the events budget
	shared    *atomic.Int64    // bytes in all of the session's streams on this node

	sending sync.Mutex
	reading atomic.Int32 // calls of read in progress
	evicted atomic.Bool  // the next sweep removes the stream from its hub

	mu                sync.Mutex
	transport         exchange.Stream // nil if disconnected or a reader has taken over
	opened            bool            // the response has become an event stream
	idSent            bool            // the client has received an ID to resume from
	moved             bool            // a reader has taken over
	ring              []event
	bytes             int64
	memory            capacity.Hold // bytes in the events budget
	next              uint64        // offset of the next event
	sequence          uint64        // latest sequence number
	lost              uint64        // latest sequence number missing from the ring
	torn              uint64        // offset after that event
	finished          bool
	continuedRemotely bool // finished here; another node continues the call
	discarded         bool
	short             bool      // see Call.classify
	delivered         bool      // the call was short, and its client has probably received the response
	reader            uint64    // number of the current reader; 0 if none yet
	attached          uint64    // value of next when the reader attached
	leased            time.Time // the reader counts as connected until then
	wake              chan struct{}

	position *capacity.RetainedValue[*stream] // in the events budget, while the stream is retained; guarded by mu

	retainUntil time.Time // set once finished; guarded by the session's shard lock
}

// writeToClient sends data to the client. If withID is set, the event gets an ID and is retained
// for resumption. The first event always does, because a client without a priming event has no
// other ID to resume from. writeToClient reports whether the client is connected or able to resume.
func (st *stream) writeToClient(data []byte, withID bool) bool {
	st.sending.Lock()
	defer st.sending.Unlock()
	st.open()
	st.mu.Lock()
	if st.finished || st.discarded {
		st.mu.Unlock()
		return false
	}
	e := st.append(data, withID || st.sequence == 0, false)
	carrier := st.transport
	st.mu.Unlock()
	st.send(carrier, e.sse())
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.transport != nil || st.idSent
}

// openNow switches the response to an event stream, if it has not done so yet.
func (st *stream) openNow() {
	st.sending.Lock()
	defer st.sending.Unlock()
	st.open()
}

// lacksEventIDs reports whether the stream supports event IDs but has not assigned any.
func (st *stream) lacksEventIDs() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.ids && st.sequence == 0
}

// open starts the event stream with a priming event, or with a comment if the client does not
// support priming events. st.sending must be held.
func (st *stream) open() {
	st.mu.Lock()
	if st.opened || st.finished || st.discarded {
		st.mu.Unlock()
		return
	}
	st.opened = true
	first := sse.Event{Comment: "open"}
	if st.prime {
		e := st.append(nil, true, false)
		first = e.sse()
	}
	carrier := st.transport
	st.mu.Unlock()
	st.send(carrier, first)
}

// send writes e to carrier, if it is not nil. After an error the transport counts as disconnected.
// st.sending must be held.
func (st *stream) send(carrier exchange.Stream, e sse.Event) {
	if carrier == nil {
		return
	}
	err := carrier.Send(e)
	st.mu.Lock()
	defer st.mu.Unlock()
	switch {
	case err == nil:
		st.idSent = st.idSent || e.HasID
	case st.transport == carrier:
		st.transport = nil
	}
}

// append creates an event from data and retains it if it has an ID or a reader is attached. st.mu
// must be held.
func (st *stream) append(data []byte, withID, last bool) event {
	e := event{offset: st.next, data: data, last: last}
	st.next++
	if withID && st.ids {
		st.sequence++
		e.sequence = st.sequence
		kind := tokenEvent
		if last {
			kind = tokenFinal
		}
		t := token{kind: kind, node: st.owner, stream: st.id, sequence: e.sequence, request: st.request}
		e.id = t.format(st.keys, st.session)
	}
	switch {
	case e.sequence > 0:
		st.store(e)
	case st.reader > 0 && time.Now().Before(st.leased):
		st.storeTransient(e)
	}
	st.signal()
	return e
}

// store adds an event with an ID to the ring. st.mu must be held.
func (st *stream) store(e event) {
	for len(st.ring) >= maxStreamEvents || len(st.ring) > 0 && st.bytes+e.size() > maxStreamBytes {
		st.dropFirst()
	}
	if st.shared.Add(e.size()) > maxSessionBytes || !st.events.addEvicting(st, e.size()) {
		st.shared.Add(-e.size())
		st.markLost(&e)
		return
	}
	st.ring = append(st.ring, e)
}

// storeTransient adds an event without an ID to the ring, until the attached reader fetches it.
// st.mu must be held.
func (st *stream) storeTransient(e event) {
	waiting := 0
	for i := range st.ring {
		if st.ring[i].sequence == 0 {
			waiting++
		}
	}
	if waiting >= transientPerLoop || len(st.ring) >= maxStreamEvents || st.bytes+e.size() > maxStreamBytes {
		return
	}
	if st.shared.Add(e.size()) > maxSessionBytes || !st.events.add(st, e.size()) {
		st.shared.Add(-e.size())
		return
	}
	st.ring = append(st.ring, e)
}

func (st *stream) dropFirst() {
	if st.ring[0].sequence > 0 {
		st.markLost(&st.ring[0])
	}
	st.release(&st.ring[0])
	st.ring = st.ring[1:]
}

// markLost records that an event with an ID is no longer available. st.mu must be held.
func (st *stream) markLost(e *event) {
	st.lost, st.torn = max(st.lost, e.sequence), max(st.torn, e.offset+1)
}

func (st *stream) release(e *event) {
	st.shared.Add(-e.size())
	st.events.add(st, -e.size())
}

// signal wakes the reader. st.mu must be held.
func (st *stream) signal() {
	if st.wake != nil {
		close(st.wake)
		st.wake = nil
	}
}

// finish ends the stream with answer, which may be nil. elsewhere means that another node continues
// the call. finish returns what the POST's transport should write, which is nothing if a reader has
// taken over.
func (st *stream) finish(answer *mcp.Message, elsewhere bool) exchange.Answer {
	st.sending.Lock()
	defer st.sending.Unlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.finished {
		return exchange.Answer{}
	}
	st.finished, st.continuedRemotely = true, elsewhere
	defer st.signal()
	if answer == nil {
		return exchange.Answer{}
	}
	if !st.opened {
		return exchange.Answer{Message: answer}
	}
	e := st.append(responseOn(st.id, answer, false), true, true)
	if st.moved {
		return exchange.Answer{}
	}
	return exchange.Answer{Message: answer, EventID: e.id}
}

// detach drops the transport of a finished stream. It would otherwise retain the whole request,
// which the events budget does not count.
func (st *stream) detach() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.transport = nil
}

// discard frees the ring.
func (st *stream) discard() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.discarded = true
	st.events.forget(st)
	for i := range st.ring {
		st.release(&st.ring[i])
	}
	st.ring = nil
	st.signal()
}

// evict discards a retained stream, unless a client is reading it. It does not need the lock of a shard.
func (st *stream) evict() {
	if st.reading.Load() == 0 {
		st.discard()
		st.evicted.Store(true)
	}
}

// resumable reports whether the client can resume the stream.
func (st *stream) resumable() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.idSent && len(st.ring) > 0
}

// disconnect asks the client to reconnect after at least retry and detaches its connection. If a
// write is in progress, disconnect neither waits nor sends anything. The client then reconnects
// when it sees the stream close.
func (st *stream) disconnect(retry time.Duration) {
	free := st.sending.TryLock()
	st.mu.Lock()
	carrier := st.transport
	st.transport, st.moved = nil, true
	st.mu.Unlock()
	if free {
		st.send(carrier, sse.Event{Retry: retry})
		st.sending.Unlock()
	}
}

var (
	errFinished = fault.New(fault.MethodNotAllowed, "the stream of that event has ended").
			WithHint("open a new stream without Last-Event-ID")
	errSuperseded        = fault.New(fault.Conflict, "a newer connection is reading the stream")
	errContinuedRemotely = fault.New(fault.Precondition, "another node continues the call")
	errTorn              = fault.New(fault.NotFound, "the stream's later events are no longer retained")
)

// attach makes the caller the stream's reader, starting after the event with sequence number after.
// The previous reader or transport receives no more events.
func (st *stream) attach(after uint64) (reader, offset uint64, err error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	switch {
	case st.continuedRemotely:
		return 0, 0, errContinuedRemotely
	case st.discarded || after < st.lost || after > st.sequence:
		return 0, 0, errTorn
	case st.finished && after == st.sequence:
		return 0, 0, errFinished
	}
	st.transport, st.moved, st.opened, st.idSent = nil, true, true, true
	st.reader++
	st.attached, st.leased = st.next, time.Now().Add(readerLease)
	offset = st.next
	for i := range st.ring {
		if st.ring[i].sequence > after {
			offset = st.ring[i].offset
			break
		}
	}
	st.signal()
	return st.reader, offset, nil
}

// read waits for events at or after offset and returns them, up to about maxBytes but at least one.
// done is true with the last event of a finished stream. If ctx is done before an event arrives,
// read returns ctx.Err().
func (st *stream) read(ctx context.Context, reader, offset uint64, maxBytes int64) (list []event, done bool, err error) {
	st.reading.Add(1)
	defer st.reading.Add(-1)
	for {
		list, done, wake, err := st.tryRead(reader, offset, maxBytes)
		if len(list) > 0 || done || err != nil {
			return list, done, err
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return nil, false, ctx.Err()
		}
	}
}

func (st *stream) tryRead(reader, offset uint64, maxBytes int64) (list []event, done bool, wake chan struct{}, err error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	switch {
	case reader != st.reader:
		return nil, false, nil, errSuperseded
	case st.continuedRemotely:
		return nil, false, nil, errContinuedRemotely
	case st.discarded || offset < st.torn:
		return nil, false, nil, errTorn
	}
	st.leased = time.Now().Add(readerLease)
	st.dropTransient(offset)
	var bytes int64
	for i := range st.ring {
		e := st.ring[i]
		if e.offset < offset || e.sequence == 0 && e.offset < st.attached {
			continue
		}
		if bytes += e.size(); len(list) > 0 && bytes > maxBytes {
			return list, false, nil, nil
		}
		list = append(list, e)
	}
	if st.finished {
		return list, true, nil, nil
	}
	if st.wake == nil {
		st.wake = make(chan struct{})
	}
	return list, false, st.wake, nil
}

// dropTransient drops the events without an ID that the reader has received. st.mu must be held.
func (st *stream) dropTransient(offset uint64) {
	kept := st.ring[:0]
	for i := range st.ring {
		if e := &st.ring[i]; e.sequence == 0 && e.offset < offset {
			st.release(e)
			continue
		}
		kept = append(kept, st.ring[i])
	}
	clear(st.ring[len(kept):])
	st.ring = kept
}
