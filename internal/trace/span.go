package trace

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// A Kind is the role of a span in a request.
type Kind uint8

// Span kinds, with their OpenTelemetry values.
const (
	Internal Kind = 1
	Server   Kind = 2
	Client   Kind = 3
)

const (
	maxText = 256 // maximum characters in a name

	initialSpanBytes = 768 // initial buffer size for a span
)

// A Span is a timed operation. It is safe for concurrent use, and ignores changes after End. The
// zero value records nothing, and neither does a span that only carries a client's context (see
// [Span.Carry]).
type Span struct{ r *recording }

type recording struct {
	tracer  *Tracer // if nil, nothing is recorded and id is the client's span
	id      Remote
	baggage string // propagated but never recorded

	mu    sync.Mutex
	name  string
	data  message // encoded fields, except those that End adds
	ended bool

	attributes, events, links int // including those beyond the limits
}

// newSpan starts a child of parent, or a new trace if parent is zero.
func (t *Tracer) newSpan(kind Kind, name string, began time.Time, parent Remote, remote bool) Span {
	r := &recording{tracer: t, id: parent, name: name, data: make(message, 0, initialSpanBytes)}
	if parent.IsZero() {
		binary.NativeEndian.PutUint64(r.id.trace[:8], rand.Uint64())
		binary.NativeEndian.PutUint64(r.id.trace[8:], rand.Uint64()|1) // never zero
		// The random flag stays clear: OpenTelemetry for Go before 1.42 discards a traceparent that has it.
	} else {
		r.data.bytes(spanParent, parent.span[:])
	}
	r.id.flags |= sampled
	binary.NativeEndian.PutUint64(r.id.span[:], rand.Uint64()|1)
	flags := uint32(r.id.flags) | flagHasRemote
	if remote {
		flags |= flagRemote
	}
	r.data.bytes(spanTrace, r.id.trace[:])
	r.data.bytes(spanID, r.id.span[:])
	r.data.text(spanState, r.id.state)
	r.data.flags(spanFlags, flags)
	r.data.number(spanKind, uint64(kind))
	r.data.time(spanStartTime, began)
	return Span{r}
}

type contextKey struct{}

// In returns a copy of ctx that carries s.
func (s Span) In(ctx context.Context) context.Context {
	if s.r == nil {
		return ctx
	}
	return context.WithValue(ctx, contextKey{}, s.r)
}

// Of returns the span in ctx, or the zero Span.
func Of(ctx context.Context) Span {
	r, _ := ctx.Value(contextKey{}).(*recording)
	return Span{r}
}

// Start starts a child of the span in ctx. If that span is not recorded, Start returns it
// unchanged. A span is exported only if End is called.
func Start(ctx context.Context, kind Kind, name string) Span {
	s := Of(ctx)
	if !s.Records() {
		return s
	}
	child := s.r.tracer.newSpan(kind, name, time.Now(), s.r.id, false)
	child.r.baggage = s.r.baggage
	return child
}

// Records reports whether s records anything.
func (s Span) Records() bool { return s.r != nil && s.r.tracer != nil }

// Remote returns the identity of s for propagation, or the zero Remote if s is not recorded.
func (s Span) Remote() Remote {
	if !s.Records() {
		return Remote{}
	}
	return s.r.id
}

// TraceID returns the trace ID in hexadecimal, or "" if s is not recorded.
func (s Span) TraceID() string {
	if !s.Records() {
		return ""
	}
	return hex.EncodeToString(s.r.id.trace[:])
}

// SpanID returns the span ID in hexadecimal, or "" if s is not recorded.
func (s Span) SpanID() string {
	if !s.Records() {
		return ""
	}
	return hex.EncodeToString(s.r.id.span[:])
}

// with calls f with the recording locked, unless s is not recorded or has ended.
func (s Span) with(f func(*recording)) {
	if !s.Records() {
		return
	}
	s.r.mu.Lock()
	defer s.r.mu.Unlock()
	if !s.r.ended {
		f(s.r)
	}
}

// Name renames s.
func (s Span) Name(name string) { s.with(func(r *recording) { r.name = name }) }

// Set adds attributes, given as alternating keys and values. It omits attributes with empty values.
func (s Span) Set(pairs ...string) {
	s.with(func(r *recording) { r.set(pairs) })
}

func (r *recording) set(pairs []string) {
	limits := &r.tracer.tuning
	r.attributes += r.data.pairs(spanAttributes, pairs, limits.Attributes-r.attributes, limits.ValueLength)
}

// Event adds an event at the current time, with attributes in the same form as for Set.
func (s Span) Event(name string, pairs ...string) {
	if s.Records() {
		s.event(time.Now(), name, pairs)
	}
}

func (s Span) event(at time.Time, name string, pairs []string) {
	s.with(func(r *recording) {
		limits := &r.tracer.tuning
		if r.events++; r.events > limits.Events {
			return
		}
		var e message
		e.time(eventTime, at)
		e.text(eventName, name)
		n := e.pairs(eventAttributes, pairs, limits.EventAttributes, limits.ValueLength)
		e.excess(eventLostAttributes, n, limits.EventAttributes)
		r.data.bytes(spanEvents, e)
	})
}

// A Waiting measures how long a request waits for something.
type Waiting struct {
	span      Span
	name      string
	startedAt time.Time
}

// Wait starts measuring a wait in the span in ctx. The event is named "waits for " followed by
// what.
func Wait(ctx context.Context, what string) Waiting {
	if s := Of(ctx); s.Records() {
		return Waiting{s, what, time.Now()}
	}
	return Waiting{}
}

// End records the wait as an event with its start time and duration, and with attributes in the
// same form as for Set.
func (w Waiting) End(pairs ...string) {
	if w.span.Records() {
		w.span.event(w.startedAt, "waits for "+w.name, append([]string{Waited, time.Since(w.startedAt).Round(time.Microsecond).String()}, pairs...))
	}
}

// link adds a link from s to other.
func (s Span) link(other Remote) {
	if s.r.links++; s.r.links > s.r.tracer.tuning.Links {
		return
	}
	var l message
	l.bytes(linkTrace, other.trace[:])
	l.bytes(linkSpan, other.span[:])
	l.text(linkState, other.state)
	l.flags(linkFlags, uint32(other.flags))
	s.r.data.bytes(spanLinks, l)
}

// End ends s and queues it for export. failure is the error type, or "" on success.
func (s Span) End(failure string) {
	s.with(func(r *recording) {
		r.ended = true
		r.data.text(spanName, text(r.name, maxText))
		r.data.time(spanEnded, time.Now())
		if failure != "" {
			r.set([]string{ErrorType, failure})
			r.data.bytes(spanStatus, protowire.AppendVarint(protowire.AppendTag(nil, statusCode, protowire.VarintType), statusError))
		}
		limits := &r.tracer.tuning
		r.data.excess(spanLostAttributes, r.attributes, limits.Attributes)
		r.data.excess(spanLostEvents, r.events, limits.Events)
		r.data.excess(spanLostLinks, r.links, limits.Links)
		r.tracer.take(r.data)
	})
}

// text returns s as valid UTF-8 of at most limit characters.
func text(s string, limit int) string {
	if len(s) > limit {
		for i := range s {
			if limit--; limit < 0 {
				s = s[:i]
				break
			}
		}
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}

// Hashed returns a short hash of secret, so that spans can be correlated without revealing it.
func Hashed(secret string) string {
	if secret == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:8])
}
