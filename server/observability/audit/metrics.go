package audit

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

type metrics struct {
	rows    prometheus.Counter
	dropped prometheus.Counter
	bytes   prometheus.Gauge
	behind  atomic.Int64 // Unix ns at which the copy fell behind; 0 if it is current
}

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{
		rows: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mcpraft_audit_rows_total",
			Help: "Events written to this node's audit log.",
		}),
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mcpraft_audit_rows_dropped_total",
			Help: "Events that could not be written to this node's audit log. A later event records the count.",
		}),
		bytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "mcpraft_audit_bytes",
			Help: "Disk space used by the audit log on this node, including copies for other nodes. Measured within the last minute.",
		}),
	}
	if r != nil {
		r.MustRegister(m.rows, m.dropped, m.bytes, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "mcpraft_audit_copy_lag_seconds",
			Help: "Time for which this node has had audit events that no other node has. 0 if all events are copied or the cluster has one node.",
		}, func() float64 {
			since := m.behind.Load()
			if since == 0 {
				return 0
			}
			return time.Since(time.Unix(0, since)).Seconds()
		}))
	}
	return m
}

// updateCopyLag updates the copy lag metric.
func (l *Log) updateCopyLag() {
	c := l.chain.Load()
	if c == nil || len(l.peers()) == 0 || lastRow(c.Head()) == l.sender.row {
		l.metrics.behind.Store(0)
		return
	}
	l.metrics.behind.CompareAndSwap(0, time.Now().UnixNano())
}

// measure updates the disk usage metric.
func (l *Log) measure(names []string) {
	var total int64
	for _, name := range names {
		size, _ := auditstore.Size(l.dir + "/" + name) // retain logs a warning for unreadable chains
		total += size
	}
	l.metrics.bytes.Set(float64(total))
}
