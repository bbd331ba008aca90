package upstream

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstream/internal/health"
)

// Defaults for the zero fields of a health check.
const (
	DefaultCheckInterval  = 10 * time.Second
	DefaultCheckTimeout   = 5 * time.Second
	DefaultCheckThreshold = 3
)

// healthCheckConfig is the health check configuration of an upstream. An upstream with several URLs
// is always probed, because only a probe can detect that a preferred URL has recovered.
type healthCheckConfig struct {
	probes            bool
	interval, timeout time.Duration
	threshold         int
}

func newHealthCheckConfig(rec *record.Upstream) healthCheckConfig {
	h := rec.HealthCheck
	c := healthCheckConfig{
		probes:   h != record.HealthCheck{} || len(rec.FallbackURLs) > 0,
		interval: milliseconds(h.Interval), timeout: milliseconds(h.Timeout), threshold: int(h.Threshold),
	}
	if c.interval == 0 {
		c.interval = DefaultCheckInterval
	}
	if c.timeout == 0 {
		c.timeout = DefaultCheckTimeout
	}
	if c.threshold == 0 {
		c.threshold = DefaultCheckThreshold
	}
	return c
}

// A Health is one node's view of one URL or process of an upstream.
type Health struct {
	Target   string `cbor:"1,keyasint"`           // scheme and host of a URL, or the slot of a process
	InUse    bool   `cbor:"2,keyasint,omitempty"` // receives new sessions and calls
	Failing  bool   `cbor:"3,keyasint,omitempty"`
	Failures int    `cbor:"4,keyasint,omitempty"` // consecutive
	Since    int64  `cbor:"5,keyasint,omitempty"` // when Failing last changed, in Unix ms; 0 if never
	Heard    int64  `cbor:"6,keyasint,omitempty"` // last response, in Unix ms; 0 if none
	Reason   string `cbor:"7,keyasint,omitempty"` // reason for the last failure, if any
	Starting int64  `cbor:"8,keyasint,omitempty"` // for a process; see Process
	Said     string `cbor:"9,keyasint,omitempty"` // for a process; see Process
}

func healthOf(target string, s health.Status) Health {
	return Health{Target: target, Failing: s.Failing, Failures: s.Failures, Since: s.Since, Heard: s.LastResponse, Reason: s.Reason}
}
