package raftnode

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Metrics holds one node's metrics. The Raft library's metrics are not used because they require a
// build tag. This package measures at its interfaces to the library instead.
type Metrics struct {
	// Commits, if not nil, receives each duration that mcpraft_raft_commit_seconds records. It must
	// be set before the node starts, and must be safe for concurrent use.
	Commits interface{ Observe(time.Duration) }

	log  *logstore.Metrics
	peer *peer.Metrics

	applied     prometheus.Counter          // entries
	envelope    prometheus.Histogram        // commands
	commit      prometheus.Histogram        // seconds
	elections   prometheus.Counter          // terms led
	installs    prometheus.Counter          // snapshots received
	restarts    prometheus.Counter          // Raft restarts
	snapshots   prometheus.Counter          // local snapshots
	reads       [Any + 1]prometheus.Counter // by ReadMode
	loggedReads prometheus.Counter
	rejections  *prometheus.CounterVec // by error kind
	diskFree    prometheus.Gauge
	alarms      *prometheus.GaugeVec // by alarm name
	scrubs      prometheus.Counter

	taskFailures *prometheus.CounterVec // by task name
}

// NewMetrics creates a node's metrics and registers them with r, unless r is nil.
func NewMetrics(r prometheus.Registerer) *Metrics {
	opts := func(name, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "mcpraft", Subsystem: "raft", Name: name, Help: help}
	}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts(opts(name, help)))
	}
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts(opts(name, help)))
	}
	m := &Metrics{
		log:     logstore.NewMetrics(r),
		peer:    peer.NewMetrics(r),
		applied: counter("applied_entries_total", "Raft log entries applied to the state machine."),
		envelope: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "mcpraft", Subsystem: "raft", Name: "envelope_commands", Help: "Commands per Raft log entry.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 11), // 1 to 1,024
		}),
		commit: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "mcpraft", Subsystem: "raft", Name: "commit_seconds", Help: "Time from proposing an entry on the leader until the leader applies it.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 14), // 0.5 ms to 4 s
		}),
		elections:   counter("terms_led_total", "Terms in which this node became the leader and was ready to serve."),
		installs:    counter("snapshots_installed_total", "Snapshots from the leader that were installed on this node."),
		restarts:    counter("restarts_total", "In-process Raft restarts to discard a log that a snapshot replaced."),
		snapshots:   counter("snapshots_total", "Times that the state was persisted and the Raft log was truncated."),
		loggedReads: counter("logged_reads_total", "Linearizable reads that had to be confirmed through the log."),
		rejections:  prometheus.NewCounterVec(prometheus.CounterOpts(opts("refused_total", "Commands that were rejected or whose outcome is unknown, by error kind.")), []string{"kind"}),
		diskFree:    gauge("disk_free_ratio", "Free fraction of the data directory's file system, relative to at most 100 GiB."),
		alarms:      prometheus.NewGaugeVec(prometheus.GaugeOpts(opts("alarm", "1 while the alarm is raised.")), []string{"name"}),
		scrubs:      counter("scrubs_total", "Completed scrubs in which the stored state matched its digest."),

		taskFailures: prometheus.NewCounterVec(prometheus.CounterOpts(opts("duty_failures_total", "Errors and panics in leader tasks, by task. Failed tasks are retried after a delay.")), []string{"duty"}),
	}
	reads := prometheus.NewCounterVec(prometheus.CounterOpts(opts("reads_total", "Reads served from this node's state, by consistency mode.")), []string{"mode"})
	for mode := Linearizable; mode <= Any; mode++ {
		m.reads[mode] = reads.WithLabelValues(mode.String())
	}
	if r != nil {
		r.MustRegister(m.applied, m.envelope, m.commit, m.elections, m.installs, m.restarts, m.snapshots, reads, m.loggedReads,
			m.rejections, m.diskFree, m.alarms, m.scrubs, m.taskFailures)
	}
	return m
}

// observeCommit records the time from proposing an entry on the leader until the leader applied it.
func (m *Metrics) observeCommit(took time.Duration) {
	m.commit.Observe(took.Seconds())
	if m.Commits != nil {
		m.Commits.Observe(took)
	}
}

// countRejected counts a failed proposal.
func (m *Metrics) countRejected(err error) {
	m.rejections.WithLabelValues(fault.Of(err).String()).Inc()
}
