package access

import "github.com/prometheus/client_golang/prometheus"

type metrics struct{ denials *prometheus.CounterVec }

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_access_not_allowed_total",
		Help: "Requests that no role allows, by missing permission (tools.call, prompts.get, resources.read, admin) and result: refused, or passed in observe mode. Run mcpraft auth review to list them.",
	}, []string{"permission", "result"})}
	if r != nil {
		r.MustRegister(m.denials)
	}
	return m
}

func (m *metrics) count(act *Act, refused bool) {
	permission, result := act.permission(), "passed"
	if act.Operation != "" {
		permission = "admin"
	}
	if refused {
		result = "refused"
	}
	m.denials.WithLabelValues(permission, result).Inc()
}
