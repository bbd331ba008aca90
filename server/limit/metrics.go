package limit

import "github.com/prometheus/client_golang/prometheus"

type metrics struct{ rejected, uncounted *prometheus.CounterVec }

func newMetrics(r prometheus.Registerer) *metrics {
	counter := func(name, help string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"limit"})
		if r != nil {
			r.MustRegister(c)
		}
		return c
	}
	return &metrics{
		rejected:  counter("mcpraft_limits_refused_total", "Calls that a rate limit rejected on this node."),
		uncounted: counter("mcpraft_limits_uncounted_total", "Calls that a rate limit could not count because too many callers were active."),
	}
}
