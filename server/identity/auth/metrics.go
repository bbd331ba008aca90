package auth

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics holds the metrics of an Auth. Counters on the hot path are created in advance.
type metrics struct {
	total   *prometheus.CounterVec
	ok      map[string]prometheus.Counter
	fetched *prometheus.GaugeVec
}

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{
		total: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_auth_total",
			Help: "Requests by authentication method (jwt, token, dev, none) and result (ok, refused).",
		}, []string{"method", "result"}),
		ok: make(map[string]prometheus.Counter),
		fetched: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "mcpraft_jwks_last_refresh_timestamp_seconds",
			Help: "Time at which an issuer's keys were last fetched.",
		}, []string{"issuer"}),
	}
	for _, method := range []string{MethodJWT, MethodToken, MethodDev} {
		m.ok[method] = m.total.WithLabelValues(method, "ok")
	}
	if r != nil {
		r.MustRegister(m.total, m.fetched)
	}
	return m
}

func (m *metrics) accepted(method string) prometheus.Counter { return m.ok[method] }

func (m *metrics) rejected(method string) prometheus.Counter {
	return m.total.WithLabelValues(method, "refused")
}

// refreshed returns a function that records when the issuer's keys were fetched.
func (m *metrics) refreshed(issuer string) func(time.Time) {
	gauge := m.fetched.WithLabelValues(issuer)
	return func(at time.Time) { gauge.Set(float64(at.UnixMilli()) / 1000) }
}
