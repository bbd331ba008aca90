package ratelimit

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	rejected, uncounted *prometheus.CounterVec
	waiting             *prometheus.GaugeVec
}

func newMetrics(r prometheus.Registerer) *metrics {
	counter := func(name, help string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"limit"})
		if r != nil {
			r.MustRegister(c)
		}
		return c
	}
	waiting := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "mcpraft_limits_waiting_calls", Help: "Calls that wait for a rate limit on this node."}, []string{"limit"})
	if r != nil {
		r.MustRegister(waiting)
	}
	return &metrics{
		waiting:   waiting,
		rejected:  counter("mcpraft_limits_refused_total", "Calls that a rate limit rejected on this node."),
		uncounted: counter("mcpraft_limits_uncounted_total", "Calls that a rate limit could not count because too many callers were active."),
	}
}
