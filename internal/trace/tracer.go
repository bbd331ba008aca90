package trace

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	// MaxWaiting is the default maximum number of spans awaiting export, including those in flight.
	MaxWaiting = 2048

	maxBatch           = 512              // default spans per request
	minPause           = time.Second      // initial retry delay
	maxPause           = 30 * time.Second // maximum retry delay
	finalExportTimeout = 2 * time.Second  // time allowed for the final flush when Run ends
)

// Options configures a Tracer.
type Options struct {
	URL     string                      // collector URL, including the path; "" disables tracing
	TLS     *tls.Config                 // nil means the defaults
	Headers func() (http.Header, error) // returns headers for each request, such as credentials; may be nil
	Gzip    bool                        // compress requests
	Tuning  *Tuning                     // nil means DefaultTuning

	Transport http.RoundTripper // if not nil, replaces the default network transport

	Sample       float64 // fraction of new traces to record, from 0 to 1
	IgnoreParent bool    // apply Sample to requests with a parent too, ignoring its sampled flag
	PerSecond    int     // maximum traces per second, including those sampled by a client

	NoTraceContext, NoBaggage bool // disable a propagator; both apply even without a collector

	Warnings []string // configuration warnings for New to log

	Resource   map[string]string // resource attributes, such as service.name
	Registerer prometheus.Registerer
	Logger     *slog.Logger
}

// A Tracer samples requests and exports their spans. A nil Tracer records nothing and propagates
// everything.
type Tracer struct {
	o      Options
	tuning Tuning
	limit  *rate.Limiter
	send   func(ctx context.Context, spans []message) (refused int, err error)

	mu      sync.Mutex
	waiting []message
	wake    chan struct{} // capacity 1; signaled by the first span and by a full batch

	sent, dropped, rejected prometheus.Counter

	lost      atomic.Uint64  // spans dropped since the last warning
	warning   rate.Sometimes // used only by Run
	rejecting bool           // the collector rejected the whole last batch; used only by Run
}

// New returns a Tracer. It returns nil if o has no collector URL and disables no propagator.
func New(o Options) *Tracer {
	spans := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_trace_spans_total",
		Help: "Recorded spans, by outcome: sent, rejected by the collector, or dropped because the queue was full.",
	}, []string{"outcome"})
	if o.Registerer != nil {
		o.Registerer.MustRegister(spans)
	}
	for _, warning := range o.Warnings {
		o.Logger.Warn("cannot use an OpenTelemetry variable", "reason", warning)
	}
	if o.URL == "" && !o.NoTraceContext && !o.NoBaggage {
		return nil
	}
	t := &Tracer{
		o: o, limit: rate.NewLimiter(rate.Limit(o.PerSecond), o.PerSecond), wake: make(chan struct{}, 1),
		sent: spans.WithLabelValues("sent"), dropped: spans.WithLabelValues("dropped"), rejected: spans.WithLabelValues("refused"),
		warning: rate.Sometimes{Interval: time.Minute},
	}
	if t.tuning = DefaultTuning(); o.Tuning != nil {
		t.tuning = *o.Tuning
	}
	t.send = newSender(&o).send
	return t
}

// Enabled reports whether t has a collector.
func (t *Tracer) Enabled() bool { return t != nil && t.o.URL != "" }

// Begin starts a span at the time began for an incoming request, if the request is sampled, and
// returns a context that carries the span. The span is a child of the first nonzero parent and is
// linked to the other parents.
func (t *Tracer) Begin(ctx context.Context, kind Kind, name string, began time.Time, parents ...Remote) (context.Context, Span) {
	if !t.Samples(cmp.Or(parents...)) {
		return ctx, Span{}
	}
	s := t.Record(kind, name, began, parents...)
	return s.In(ctx), s
}

// Samples decides whether to record a request. If it returns true, the caller should call Record.
func (t *Tracer) Samples(parent Remote) bool {
	if !t.Enabled() {
		return false
	}
	wanted := parent.flags&sampled != 0
	switch {
	case parent.IsZero() || t.o.NoTraceContext:
		wanted = rand.Float64() < t.o.Sample
	case t.o.IgnoreParent: // sample by trace ID, so that all nodes make the same decision
		wanted = binary.BigEndian.Uint64(parent.trace[8:])>>1 < uint64(t.o.Sample*(1<<63))
	}
	return wanted && t.limit.Allow()
}

// Record is like Begin, for a request that Samples has selected.
func (t *Tracer) Record(kind Kind, name string, began time.Time, parents ...Remote) Span {
	if t.o.NoTraceContext {
		parents = nil
	}
	parent := cmp.Or(parents...)
	s := t.newSpan(kind, name, began, parent, !parent.IsZero())
	for _, p := range parents {
		if !p.IsZero() && p != parent {
			s.link(p)
		}
	}
	return s
}

// Join starts a child of a span on another node, following that node's sampling decision.
func (t *Tracer) Join(ctx context.Context, kind Kind, name string, parent Remote) (context.Context, Span) {
	if !t.Enabled() || parent.flags&sampled == 0 {
		return ctx, Span{}
	}
	s := t.newSpan(kind, name, time.Now(), parent, true)
	return s.In(ctx), s
}

// take queues a span for export, or drops it if the queue is full. It wakes Run only for the first
// span and for a full batch.
func (t *Tracer) take(d message) {
	t.mu.Lock()
	n := len(t.waiting)
	if n < t.tuning.Queue {
		t.waiting = append(t.waiting, d)
	}
	t.mu.Unlock()
	switch n {
	case t.tuning.Queue:
		t.drop(1)
	case 0, t.tuning.Batch - 1:
		wait.Wake(t.wake)
	}
}

// count returns the number of queued spans.
func (t *Tracer) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.waiting)
}

// batch removes and returns up to one batch of the oldest queued spans.
func (t *Tracer) batch() []message {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.waiting[:min(len(t.waiting), t.tuning.Batch)]
	t.waiting = slices.Clone(t.waiting[len(b):])
	return b
}
