package upstream

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// Stats is a snapshot of this node's state for one upstream.
type Stats struct {
	Alias         string
	Transport     string
	Era           string // "modern", "legacy", "legacy sse", or "" if it has not been probed
	Size          int    // pool size; for stdio, the process limit in the cluster
	MaxOverflow   int
	KeepAlive     time.Duration // idle timeout of a connection or stdio process; 0 for shared processes that never stop
	Timeout       time.Duration // how long a call waits for a slot
	InUse         int           // calls in flight
	Waiting       int           // calls waiting for a slot
	AwaitingInput int           // calls that have given up their slot while the server waits for the client
	Refused       uint64        // calls that got no slot since the record last changed
	Connections   int           // open connections, in use or idle
	Processes     int           // stdio processes running on this node
	Sessions      int           // upstream sessions retained
	Listeners     int
	Health        []Health
}

// Stats returns the stats of the upstreams that this node has used, sorted by alias.
func (u *Upstreams) Stats() []Stats {
	var list []Stats
	for _, up := range u.all() {
		list = append(list, up.stats())
	}
	slices.SortFunc(list, func(a, b Stats) int { return cmp.Compare(a.Alias, b.Alias) })
	return list
}

// Collector returns a Prometheus collector that reports Stats on each scrape.
func (u *Upstreams) Collector() prometheus.Collector { return collector{u} }

type collector struct{ ups *Upstreams }

func statsDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("mcpraft_upstream_"+name, help, []string{"upstream"}, nil)
}

var (
	descSize          = statsDesc("pool_size", "Maximum concurrent calls to an upstream, or maximum processes of a stdio server in the cluster, excluding overflow.")
	descInUse         = statsDesc("pool_in_use", "Calls in flight to an upstream.")
	descWaiting       = statsDesc("pool_waiting", "Calls waiting for a pool slot of an upstream.")
	descAwaitingInput = statsDesc("calls_awaiting_input", "Calls that hold no pool slot, because the upstream waits for input from the client.")
	descRejected      = statsDesc("pool_refused_total", "Calls rejected for lack of a pool slot since the upstream's record last changed.")
	descConnections   = statsDesc("connections", "Open connections to an upstream, in use or idle.")
	descProcesses     = statsDesc("processes", "Processes of a stdio server running on this node.")
	descSessions      = statsDesc("sessions_kept", "Upstream sessions held by this node.")
	descEra           = prometheus.NewDesc("mcpraft_upstream_info", "Always 1. The era label gives the upstream's era as detected by this node: modern, legacy, legacy sse, or unknown.", []string{"upstream", "era"}, nil)
	descHealthy       = prometheus.NewDesc("mcpraft_upstream_healthy", "0 while this node sees a URL or process of an upstream as failing, otherwise 1.", []string{"upstream", "target"}, nil)
	descListeners     = statsDesc("listeners", "Listeners for messages that an upstream sends outside calls.")
)

// Describe sends nothing, which makes the collector unchecked. Its descriptors are fixed.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the stats of each upstream that this node has used.
func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, s := range c.ups.Stats() {
		gauge := func(d *prometheus.Desc, v int) {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), s.Alias)
		}
		gauge(descSize, s.Size)
		gauge(descInUse, s.InUse)
		gauge(descWaiting, s.Waiting)
		gauge(descAwaitingInput, s.AwaitingInput)
		gauge(descConnections, s.Connections)
		gauge(descProcesses, s.Processes)
		gauge(descSessions, s.Sessions)
		gauge(descListeners, s.Listeners)
		out <- prometheus.MustNewConstMetric(descEra, prometheus.GaugeValue, 1, s.Alias, cmp.Or(s.Era, "unknown"))
		for _, h := range s.Health {
			healthy := 1.0
			if h.Failing {
				healthy = 0
			}
			out <- prometheus.MustNewConstMetric(descHealthy, prometheus.GaugeValue, healthy, s.Alias, h.Target)
		}
		out <- prometheus.MustNewConstMetric(descRejected, prometheus.CounterValue, float64(s.Refused), s.Alias)
	}
}

func (up *upstream) stats() Stats {
	limits := up.limiter.limits()
	s := Stats{
		Alias: up.rec.Alias, Transport: up.rec.Transport, Size: limits.size, MaxOverflow: limits.overflow,
		KeepAlive: limits.keepAlive, Timeout: poolWait(up.settings().Pool),
		Refused: up.limiter.rejected.Load(),
	}
	s.InUse, s.Waiting = up.limiter.counts()
	s.AwaitingInput = int(up.limiter.yielded.Load())
	switch e := up.era.Load(); {
	case e == nil:
	case e.modern:
		s.Era = "modern"
	case e.connectionBased && up.overHTTP:
		s.Era = "legacy sse"
	default:
		s.Era = "legacy"
	}
	for _, at := range up.allSites() {
		s.Connections += int(at.pipes.Load())
		if c, ok := at.client.(*httpclient.Client); ok {
			s.Connections += c.OpenConns()
		}
	}
	if up.processes {
		s.Size, s.MaxOverflow = childPool(&up.settings().Upstream)
		s.KeepAlive = 0
		if !sharesChildren(&up.rec) || up.settings().StartsOnDemand() {
			s.KeepAlive = up.processKeepAlive()
		}
		s.Processes = up.ups.children.running(up.rec.Alias)
	}
	s.Health = up.health()
	up.mu.Lock()
	defer up.mu.Unlock()
	s.Sessions, s.Listeners = len(up.sessions), len(up.listeners)
	return s
}
