package demo

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

const (
	maxSessions = 10_000
	maxStreams  = 64               // per session; running calls and retained streams
	maxEvents   = 256              // per stream
	idleAfter   = 30 * time.Minute // a session with no request or stream for this long is closed
)

// sessions holds the state of legacy-era sessions that the SDK does not: each session's lifetime,
// and its events for clients that resume a stream. It implements the SDK's event store, through
// which it learns of every session.
type sessions struct {
	ctx context.Context // the server's lifetime

	mu   sync.Mutex
	byID map[string]*session
}

type session struct {
	ctx     context.Context // bounds the session's calls and streams
	end     context.CancelCauseFunc
	open    int       // requests in progress
	used    time.Time // when a request last started or ended
	streams []*stream // the standalone stream, then call streams, oldest first
}

// A stream holds the events of one call, or of the standalone stream that belongs to no call.
type stream struct {
	name   string // "" for the standalone stream
	first  int    // number of the first retained event
	events [][]byte
	read   int  // number of the first undelivered event; standalone stream only
	ended  bool // the last event is the response
}

// Open creates a stream, and also the session if this is its first stream.
func (all *sessions) Open(_ context.Context, id, name string) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byID[id]
	switch {
	case s == nil && len(all.byID) == maxSessions:
		return fmt.Errorf("the server has %d sessions, its limit", maxSessions)
	case s == nil:
		if all.byID == nil {
			all.byID = make(map[string]*session)
		}
		s = &session{used: time.Now()}
		s.ctx, s.end = context.WithCancelCause(all.ctx)
		all.byID[id] = s
	case len(s.streams) == maxStreams:
		oldest := slices.IndexFunc(s.streams, func(st *stream) bool { return st.ended })
		if oldest < 0 {
			return fmt.Errorf("a session runs at most %d calls", maxStreams-1)
		}
		s.streams = slices.Delete(s.streams, oldest, oldest+1)
	}
	s.streams = append(s.streams, &stream{name: name})
	return nil
}

// Append stores an event.
func (all *sessions) Append(_ context.Context, id, name string, event []byte) error {
	m, _ := jsonrpc.DecodeMessage(event) // the first event of a stream may be empty
	_, answer := m.(*jsonrpc.Response)
	all.mu.Lock()
	defer all.mu.Unlock()
	st := all.stream(id, name)
	if st == nil {
		return errGone
	}
	if len(st.events) == maxEvents {
		st.events = slices.Delete(st.events, 0, 1)
		st.first++
	}
	st.events = append(st.events, event)
	st.ended = answer
	return nil
}

// After returns the events after the given event number; -1 means from the start.
func (all *sessions) After(_ context.Context, id, name string, number int) iter.Seq2[[]byte, error] {
	all.mu.Lock()
	defer all.mu.Unlock()
	st := all.stream(id, name)
	if st != nil && name == "" && number < 0 {
		// A new listener gets the undelivered events, renumbered from 0.
		st.events = slices.Clone(st.events[max(st.read-st.first, 0):])
		st.first, st.read = 0, 0
	}
	if st == nil || number+1 < st.first {
		return func(yield func([]byte, error) bool) { yield(nil, errGone) }
	}
	events := slices.Clone(st.events[min(number+1-st.first, len(st.events)):])
	return func(yield func([]byte, error) bool) {
		for _, event := range events {
			if !yield(event, nil) {
				return
			}
		}
	}
}

var errGone = errors.New("the stream, or this part of it, is gone")

// SessionClosed removes a session.
func (all *sessions) SessionClosed(_ context.Context, id string) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if s := all.byID[id]; s != nil {
		s.end(errEnded)
		delete(all.byID, id)
	}
	return nil
}

// stream returns the named stream, or nil if it is gone. all.mu must be held.
func (all *sessions) stream(id, name string) *stream {
	if s := all.byID[id]; s != nil {
		for _, st := range s.streams {
			if st.name == name {
				return st
			}
		}
	}
	return nil
}

// contextOf returns the context of a session's lifetime, or the server's context if there is no
// such session.
func (all *sessions) contextOf(id string) context.Context {
	all.mu.Lock()
	defer all.mu.Unlock()
	if s := all.byID[id]; s != nil {
		return s.ctx
	}
	return all.ctx
}

var errEnded = errors.New("the session has ended")

// enter marks the request's session as in use until leave is called. It makes a GET end with the
// session. A DELETE cancels the session's calls, which the SDK would otherwise wait for.
func (all *sessions) enter(r *http.Request) (_ *http.Request, leave func()) {
	id := r.Header.Get("Mcp-Session-Id")
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byID[id]
	if s == nil {
		return r, func() {}
	}
	s.open++
	s.used = time.Now()
	if r.Method == http.MethodDelete {
		s.end(errEnded)
	}
	if r.Method != http.MethodGet {
		return r, func() { all.requestDone(s, false) }
	}
	ctx, cancel := context.WithCancel(r.Context())
	stop := context.AfterFunc(s.ctx, cancel)
	name, _, _ := strings.Cut(r.Header.Get("Last-Event-Id"), "_") // the SDK's event ID format
	return r.WithContext(ctx), func() {
		stop()
		cancel()
		all.requestDone(s, name == "")
	}
}

// requestDone records that a request has finished. listened means that it read the standalone
// stream.
func (all *sessions) requestDone(s *session, listened bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s.open--
	s.used = time.Now()
	if listened {
		s.streams[0].read = s.streams[0].first + len(s.streams[0].events)
	}
}

// endIdle ends a session that has not been used since t and reports whether it did.
func (all *sessions) endIdle(id string, t time.Time) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byID[id]
	if s == nil || s.open > 0 || !s.used.Before(t) {
		return false
	}
	s.end(errEnded)
	return true
}
