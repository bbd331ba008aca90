package useraccount

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
)

type metrics struct {
	refreshes *prometheus.CounterVec
	duration  prometheus.Histogram
	takeovers prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{
		refreshes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_connection_refreshes_total",
			Help: "Refresh tokens that this node sent to providers, by outcome: ok, needs_login, client_rejected, failed.",
		}, []string{"outcome"}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "mcpraft_connection_refresh_duration_seconds",
			Help:    "Time that providers took to respond to a refresh.",
			Buckets: []float64{0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, 30},
		}),
		takeovers: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "mcpraft_connection_refresh_takeovers_total",
			Help: "Refreshes that this node repeated because the process that began them did not finish.",
		}),
	}
	for _, outcome := range []string{"ok", "needs_login", "client_rejected", "failed"} {
		m.refreshes.WithLabelValues(outcome)
	}
	if r != nil {
		r.MustRegister(m.refreshes, m.duration, m.takeovers)
	}
	return m
}

func (m *metrics) refreshed(result *fsm.FinishRefresh, took time.Duration) {
	outcome := "ok"
	switch {
	case result.ClientRejected:
		outcome = "client_rejected"
	case result.NeedsLogin:
		outcome = "needs_login"
	case result.Failure != "":
		outcome = "failed"
	}
	m.refreshes.WithLabelValues(outcome).Inc()
	m.duration.Observe(took.Seconds())
}
