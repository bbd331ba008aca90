package peer

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Metrics holds the metrics of a Port.
type Metrics struct {
	connections *prometheus.GaugeVec   // by protocol and dial direction
	bytes       *prometheus.CounterVec // by protocol and data direction
	dials       *prometheus.CounterVec // by protocol and result
	rejected    *prometheus.CounterVec // by reason
	calls       *prometheus.CounterVec // by direction and code
	rtt         *prometheus.GaugeVec   // by node
	certExpiry  prometheus.Gauge

	callsOK map[string]prometheus.Counter // by direction; avoids a label lookup on the hot path
}

// NewMetrics creates a Port's metrics and registers them with r, unless r is nil.
func NewMetrics(r prometheus.Registerer) *Metrics {
	opts := func(name, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "mcpraft", Subsystem: "peer", Name: name, Help: help}
	}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts(opts(name, help)), labels)
	}
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return prometheus.NewGaugeVec(prometheus.GaugeOpts(opts(name, help)), labels)
	}
	m := &Metrics{
		connections: gauge("connections", "Open connections between nodes, by protocol and direction.", "protocol", "direction"),
		bytes:       counter("bytes_total", "Bytes transferred between nodes, before encryption.", "protocol", "direction"),
		dials:       counter("dials_total", "Attempts to connect to other nodes, by result: ok or the reason for the failure.", "protocol", "result"),
		rejected:    counter("refused_total", "Connections from other nodes that were rejected, by reason.", "reason"),
		calls:       counter("calls_total", "Completed calls between nodes, by code: ok or an error kind.", "direction", "code"),
		rtt:         gauge("rtt_seconds", "Round-trip time of the latest ping to a node.", "node"),
		certExpiry:  prometheus.NewGauge(prometheus.GaugeOpts(opts("certificate_expiry_timestamp_seconds", "When this node's certificate expires."))),
	}
	m.callsOK = map[string]prometheus.Counter{
		"in":  m.calls.WithLabelValues("in", "ok"),
		"out": m.calls.WithLabelValues("out", "ok"),
	}
	if r != nil {
		r.MustRegister(m.connections, m.bytes, m.dials, m.rejected, m.calls, m.rtt, m.certExpiry)
	}
	return m
}

// call counts a completed call.
func (m *Metrics) call(direction string, err error) {
	if err == nil {
		m.callsOK[direction].Inc()
		return
	}
	m.calls.WithLabelValues(direction, fault.Of(err).String()).Inc()
}

// stream returns the metrics for one connection. direction is "in" for an accepted connection.
func (m *Metrics) stream(protocol, direction string) (in, out prometheus.Counter, open prometheus.Gauge) {
	return m.bytes.WithLabelValues(protocol, "in"), m.bytes.WithLabelValues(protocol, "out"),
		m.connections.WithLabelValues(protocol, direction)
}
