package guardrail

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Decisions in addition to the actions of record.Guardrail.
const (
	decisionPass    = "pass"
	decisionChange  = "change"
	decisionTaint   = "taint"
	decisionError   = "error"
	decisionObserve = "observe"
)

type metrics struct {
	decisions *prometheus.CounterVec
	seconds   *prometheus.HistogramVec
}

func newMetrics(r prometheus.Registerer) *metrics {
	m := &metrics{
		decisions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_guardrail_decisions_total",
			Help: "Messages that a guardrail evaluated, by guardrail and decision: pass, block, redact, truncate, approve, once, repeat, change, taint, observe or error.",
		}, []string{"guardrail", "decision"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "mcpraft_guardrail_seconds",
			Help:    "Time that a guardrail took for one message, by guardrail.",
			Buckets: []float64{0.0001, 0.001, 0.01, 0.05, 0.25, 1, 2.5},
		}, []string{"guardrail"}),
	}
	if r != nil {
		r.MustRegister(m.decisions, m.seconds)
	}
	return m
}

func (m *metrics) delete(guardrail string) {
	m.decisions.DeletePartialMatch(prometheus.Labels{"guardrail": guardrail})
	m.seconds.DeleteLabelValues(guardrail)
}

// counters holds the statistics of one revision of a guardrail.
type counters struct {
	checks, matches, errors, nanoseconds atomic.Uint64

	decisions *prometheus.CounterVec
	passes    prometheus.Counter
	seconds   prometheus.Observer
}

func (c *counters) bind(m *metrics, guardrail string) {
	c.decisions = m.decisions.MustCurryWith(prometheus.Labels{"guardrail": guardrail})
	c.passes, c.seconds = c.decisions.WithLabelValues(decisionPass), m.seconds.WithLabelValues(guardrail)
	c.decisions.WithLabelValues(decisionError) // so that an alert sees the first error
}

func (c *counters) checked(took time.Duration) {
	c.checks.Add(1)
	c.nanoseconds.Add(uint64(took))
	c.seconds.Observe(took.Seconds())
}

// count counts a decision other than decisionPass.
func (c *counters) count(decision string) {
	if decision == decisionError {
		c.errors.Add(1)
	} else {
		c.matches.Add(1)
	}
	c.decisions.WithLabelValues(decision).Inc()
}
