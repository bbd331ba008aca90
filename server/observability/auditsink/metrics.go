package auditsink

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics holds the counters for a node's sinks.
type metrics struct {
	rows     *prometheus.CounterVec
	failures *prometheus.CounterVec
	lost     *prometheus.CounterVec
	rejected *prometheus.CounterVec
}

func newMetrics(r prometheus.Registerer) metrics {
	counter := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "mcpraft", Subsystem: "audit_sink", Name: name, Help: help}, []string{"sink"})
	}
	m := metrics{
		rows:     counter("rows_total", "Audit events sent by this node, including retries."),
		failures: counter("failures_total", "Failed attempts to send audit events."),
		lost:     counter("lost_rows_total", "Audit events that a sink will never receive, because they were removed first or the sink rejected them."),
		rejected: counter("rejected_rows_total", "Audit events that a sink rejected permanently. They also count as lost."),
	}
	if r != nil {
		r.MustRegister(m.rows, m.failures, m.lost, m.rejected)
	}
	return m
}

var (
	descLag    = prometheus.NewDesc("mcpraft_audit_sink_lag_seconds", "Age of the oldest audit event that this node may still need to send to the sink. 0 if the sink is up to date.", []string{"sink"}, nil)
	descFailed = prometheus.NewDesc("mcpraft_audit_sink_failing_since_timestamp_seconds", "Time since which all attempts to send audit events have failed. 0 if the last attempt succeeded.", []string{"sink"}, nil)
)

// Describe implements prometheus.Collector. It sends no descriptors, which makes the collector
// unchecked.
func (s *Sinks) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector. It reports each sink's lag and when it started failing.
func (s *Sinks) Collect(out chan<- prometheus.Metric) {
	for _, w := range s.workers {
		why, since, oldest := w.failing()
		var lag, failed float64
		if !oldest.IsZero() {
			lag = max(time.Since(oldest).Seconds(), 0)
		}
		if why != "" {
			failed = float64(since.UnixMilli()) / 1000
		}
		out <- prometheus.MustNewConstMetric(descLag, prometheus.GaugeValue, lag, w.Name)
		out <- prometheus.MustNewConstMetric(descFailed, prometheus.GaugeValue, failed, w.Name)
	}
}
