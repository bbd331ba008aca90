package session

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the session metrics of a node, including the expiry metrics that it updates as
// leader.
type Metrics struct {
	expired   prometheus.Counter
	purged    prometheus.Counter
	suspended prometheus.Counter
	walk      prometheus.Gauge

	local     *prometheus.GaugeVec // by backend
	known     prometheus.Gauge
	calls     prometheus.Gauge       // in flight
	listens   prometheus.Gauge       // GET streams
	resuming  prometheus.Gauge       // GET requests that resume a call's stream
	ringBytes prometheus.Gauge       // size of retained events
	resumes   *prometheus.CounterVec // by outcome
	nodeLost  prometheus.Counter
}

// NewMetrics returns new Metrics and registers them with r, unless r is nil.
func NewMetrics(r prometheus.Registerer) *Metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: "mcpraft_" + name, Help: help})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: "mcpraft_" + name, Help: help})
	}
	streams := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "mcpraft_session_streams", Help: "Open client streams on this node, by kind: call, listen, resume.",
	}, []string{"kind"})
	m := &Metrics{
		expired:   counter("sessions_expired_total", "Sessions that this node expired, either as the leader or because they are node-local."),
		purged:    counter("sessions_purged_total", "Session tombstones that this node removed, either as the leader or because they are node-local."),
		suspended: counter("sessions_suspended_total", "Idle sessions that this node suspended, either as the leader or because they are node-local."),
		walk:      gauge("sessions_walk_seconds", "Duration of the last scan for expired sessions."),
		known:     gauge("sessions_known", "Sessions cached in memory on this node. Other sessions are read from its replica."),
		local: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "mcpraft_sessions_own", Help: "Live sessions stored only on this node, by backend: memory, node.",
		}, []string{"backend"}),
		calls:     streams.WithLabelValues("call"),
		listens:   streams.WithLabelValues("listen"),
		resuming:  streams.WithLabelValues("resume"),
		ringBytes: gauge("session_ring_bytes", "Memory used by events that this node retains for stream resumption."),
		resumes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_session_resumes_total",
			Help: "Resumed call streams, by outcome: here, owner, record, node_lost, finished, later.",
		}, []string{"outcome"}),
		nodeLost: counter("session_node_lost_total", "Calls whose clients received an outcome-unknown error."),
	}
	if r != nil {
		r.MustRegister(m.expired, m.purged, m.suspended, m.walk, m.local, m.known, streams, m.ringBytes, m.resumes, m.nodeLost)
	}
	return m
}
