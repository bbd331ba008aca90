package upstream

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Metrics holds the metrics of a node's upstreams. Label cardinality is bounded: values are
// upstream aliases or fixed strings.
type Metrics struct {
	calls        *prometheus.CounterVec   // upstream, code
	seconds      *prometheus.HistogramVec // upstream
	probes       *prometheus.CounterVec   // upstream, result
	sessions     *prometheus.CounterVec   // upstream, event
	resumed      *prometheus.CounterVec   // upstream
	rejected     *prometheus.CounterVec   // upstream
	dropped      *prometheus.CounterVec   // upstream
	children     *prometheus.CounterVec   // upstream, event
	invalidLines *prometheus.CounterVec   // upstream
	failover     *prometheus.CounterVec   // upstream
	problems     *prometheus.CounterVec   // upstream, reason
	denied       *prometheus.CounterVec   // upstream
	panics       prometheus.Counter
}

// NewMetrics creates the metrics and registers them with r, if r is not nil.
func NewMetrics(r prometheus.Registerer) *Metrics {
	opts := func(name, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "mcpraft", Subsystem: "upstream", Name: name, Help: help}
	}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts(opts(name, help)), append([]string{"upstream"}, labels...))
	}
	m := &Metrics{
		calls: counter("calls_total", "Completed upstream operations, by code: ok or the error kind.", "code"),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Namespace: "mcpraft", Subsystem: "upstream", Name: "call_seconds",
			Help:    "Time from sending a call to an upstream until its response.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 120, 300},
		}, []string{"upstream"}),
		probes:       counter("probes_total", "Probes of an upstream's era, by result: modern, legacy, inconclusive, failed.", "result"),
		sessions:     counter("sessions_total", "Upstream sessions, by event: opened, reopened, lost.", "event"),
		resumed:      counter("streams_resumed_total", "Call streams that were resumed after their connection closed."),
		rejected:     counter("requests_refused_total", "Upstream requests that this node rejected because no client was available or too many were in flight."),
		dropped:      counter("tools_dropped_total", "Tools omitted from a list because their x-mcp-header is invalid."),
		children:     counter("process_events_total", "Process events of stdio servers on this node: restarted, crashed, took over.", "event"),
		invalidLines: counter("process_garbage_total", "Standard output lines of stdio servers, and lines and frames from TCP or WebSocket servers, that are not MCP messages."),
		failover:     counter("failovers_total", "Changes of the URL that an upstream's new sessions and calls use."),
		problems:     counter("process_troubles_total", "Problems with stdio server processes on this node, by reason: stderr_flood, memory_limit, task_limit, disk_space, process_limit, sigterm_ignored, input_unread.", "reason"),
		denied:       counter("sandbox_denied_connections_total", "Connections of stdio servers on this node that the sandbox's proxy denied. Repeated denials for one host are added once a minute."),
		panics:       prometheus.NewCounter(prometheus.CounterOpts(opts("panics_total", "Panics in tasks that read from or maintain upstreams. The task was abandoned or restarted."))),
	}
	if r != nil {
		r.MustRegister(m.calls, m.seconds, m.probes, m.sessions, m.resumed, m.rejected, m.dropped, m.children, m.invalidLines, m.failover, m.problems, m.denied, m.panics)
	}
	return m
}

// deleteSeries deletes the series of a removed upstream.
func (m *Metrics) deleteSeries(alias string) {
	label := prometheus.Labels{"upstream": alias}
	for _, v := range []*prometheus.CounterVec{m.calls, m.probes, m.sessions, m.resumed, m.rejected, m.dropped, m.children, m.invalidLines, m.failover, m.problems, m.denied} {
		v.DeletePartialMatch(label)
	}
	m.seconds.DeletePartialMatch(label)
}

// upstreamMetrics caches the metrics of one upstream.
type upstreamMetrics struct {
	all   *Metrics
	alias string
	ok    prometheus.Counter
	time  prometheus.Observer
}

// upstream returns the metrics of an upstream. The usual failures start at 0, because rate() misses a series' first sample.
func (m *Metrics) upstream(alias string) upstreamMetrics {
	for _, kind := range []fault.Kind{fault.Unreachable, fault.OutcomeUnknown, fault.Timeout, fault.Overloaded, fault.Unavailable} {
		m.calls.WithLabelValues(alias, kind.String())
	}
	return upstreamMetrics{all: m, alias: alias, ok: m.calls.WithLabelValues(alias, "ok"), time: m.seconds.WithLabelValues(alias)}
}

func (m *upstreamMetrics) observeDuration(started time.Time) {
	m.time.Observe(time.Since(started).Seconds())
}

func (m *upstreamMetrics) countOutcome(err error) {
	if err == nil {
		m.ok.Inc()
		return
	}
	m.all.calls.WithLabelValues(m.alias, fault.Of(err).String()).Inc()
}

func (m *upstreamMetrics) countProbe(result string) {
	m.all.probes.WithLabelValues(m.alias, result).Inc()
}

func (m *upstreamMetrics) sessionOpened(retry bool) {
	event := "opened"
	if retry {
		event = "reopened"
	}
	m.all.sessions.WithLabelValues(m.alias, event).Inc()
}

func (m *upstreamMetrics) sessionLost()           { m.all.sessions.WithLabelValues(m.alias, "lost").Inc() }
func (m *upstreamMetrics) streamResumed()         { m.all.resumed.WithLabelValues(m.alias).Inc() }
func (m *upstreamMetrics) serverRequestRejected() { m.all.rejected.WithLabelValues(m.alias).Inc() }
func (m *upstreamMetrics) toolDropped()           { m.all.dropped.WithLabelValues(m.alias).Inc() }

func (m *upstreamMetrics) failedOver() { m.all.failover.WithLabelValues(m.alias).Inc() }

func (m *upstreamMetrics) tookOver() { m.all.children.WithLabelValues(m.alias, "took over").Inc() }

func (m *upstreamMetrics) restarted()   { m.all.children.WithLabelValues(m.alias, "restarted").Inc() }
func (m *upstreamMetrics) crashed()     { m.all.children.WithLabelValues(m.alias, "crashed").Inc() }
func (m *upstreamMetrics) invalidLine() { m.all.invalidLines.WithLabelValues(m.alias).Inc() }

func (m *upstreamMetrics) processProblem(reason string) {
	m.all.problems.WithLabelValues(m.alias, reason).Inc()
}

func (m *upstreamMetrics) connectionsDenied(n uint64) {
	m.all.denied.WithLabelValues(m.alias).Add(float64(n))
}
