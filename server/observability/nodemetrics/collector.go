// Package nodemetrics reports a node's own state: to Prometheus with a [Collector], and to other nodes
// with a [Reader].
package nodemetrics

import (
	"context"
	"math"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/observability/machine"
)

// A Collector reads the node's state at scrape time, so its metrics cost nothing between scrapes.
type Collector struct {
	node    *raftnode.Node
	ready   func() bool
	machine func() (machine.Sample, bool)
	started time.Time
	build   prometheus.Metric
}

func gauge(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }

var (
	descUptime    = gauge("mcpraft_uptime_seconds", "Time since this process started.")
	descReady     = gauge("mcpraft_ready", "1 if this node passes /readyz, so that load balancers send it traffic.")
	descHasLeader = gauge("mcpraft_raft_has_leader", "1 if this node knows a leader.")
	descIsLeader  = gauge("mcpraft_raft_is_leader", "1 if this node is the leader.")
	descTerm      = gauge("mcpraft_raft_term", "Current term.")
	descCommitted = gauge("mcpraft_raft_commit_index", "Commit index of the log, as known to this node.")
	descApplied   = gauge("mcpraft_raft_applied_index", "Index that the state machine has applied.")
	descLastLog   = gauge("mcpraft_raft_last_log_index", "Index of the last entry of this node's log.")
	descDurable   = gauge("mcpraft_fsm_durable_index", "Index up to which the state machine is durable across a power failure.")
	descQueued    = gauge("mcpraft_raft_proposals_pending", "Proposals pending on this node.")
	descStale     = gauge("mcpraft_read_staleness_seconds", "Upper bound on the staleness of this replica; +Inf if unknown.")
	descReadOnly  = gauge("mcpraft_read_only", "1 if the nodes' state digests differ and no majority agrees.")
	descCert      = gauge("mcpraft_cert_not_after_timestamp_seconds", "Expiration time of the peer certificate.")
	descDisk      = gauge("mcpraft_pebble_disk_bytes", "Disk space used by the state machine.")
	descL0        = gauge("mcpraft_pebble_l0_files", "Files in level 0 of the state machine's storage.")
	descReadAmp   = gauge("mcpraft_pebble_read_amp", "Read amplification of the state machine's storage.")
	descMemTable  = gauge("mcpraft_pebble_memtable_bytes", "Memory used by the state machine's write buffers.")

	descSessions    = gauge("mcpraft_sessions", "Live sessions in the cluster, as known to this node.")
	descCPU         = gauge("mcpraft_system_cpu_ratio", "Fraction of CPU in use on the machine or in the container.")
	descMemoryUsed  = gauge("mcpraft_system_memory_used_bytes", "Memory in use on the machine or in the container.")
	descMemoryTotal = gauge("mcpraft_system_memory_total_bytes", "Total memory of the machine, or the container's memory limit.")
	descDiskUsed    = gauge("mcpraft_system_disk_used_bytes", "Space in use on the file system of the data directory.")
	descDiskTotal   = gauge("mcpraft_system_disk_total_bytes", "Total size of the file system of the data directory.")
	descReceived    = gauge("mcpraft_system_network_receive_bytes_total", "Bytes received on all interfaces except loopback.")
	descSent        = gauge("mcpraft_system_network_transmit_bytes_total", "Bytes sent on all interfaces except loopback.")

	descStalls = prometheus.NewDesc("mcpraft_pebble_stalls_total", "Write stalls of the state machine's storage.", nil, nil)
)

// NewCollector returns the Collector of a node that runs the given version. ready is the result of /readyz.
func NewCollector(node *raftnode.Node, ready func() bool, machine func() (machine.Sample, bool), binary string, started time.Time) *Collector {
	build := prometheus.NewDesc("mcpraft_build_info", "Always 1. Labels give the mcpraft and Go versions.", []string{"version", "go"}, nil)
	return &Collector{
		node:    node,
		ready:   ready,
		machine: machine,
		started: started,
		build:   prometheus.MustNewConstMetric(build, prometheus.GaugeValue, 1, binary, runtime.Version()),
	}
}

// Describe sends nothing, which makes the collector unchecked. Its descriptions are fixed.
func (c *Collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends the node's current metrics.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, v float64) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v)
	}
	out <- c.build
	send(descUptime, time.Since(c.started).Seconds())
	s := c.node.Status()
	send(descReady, one(c.ready()))
	send(descHasLeader, one(s.Leader != ""))
	send(descIsLeader, one(s.Role == "leader"))
	send(descTerm, float64(s.Term))
	send(descCommitted, float64(s.CommitIndex))
	send(descApplied, float64(s.AppliedIndex))
	send(descLastLog, float64(s.LastIndex))
	send(descDurable, float64(s.DurableIndex))
	send(descQueued, float64(s.Queued))
	send(descReadOnly, one(s.ReadOnly))
	stale := s.Staleness.Seconds()
	if s.Staleness == math.MaxInt64 {
		stale = math.Inf(1)
	}
	send(descStale, stale)
	if expiry := c.node.CertExpiry(); !expiry.IsZero() {
		send(descCert, float64(expiry.Unix()))
	}
	c.system(out)
	st := c.node.Storage()
	send(descDisk, float64(st.DiskBytes))
	send(descL0, float64(st.L0Files))
	send(descReadAmp, float64(st.ReadAmp))
	send(descMemTable, float64(st.MemTableBytes))
	out <- prometheus.MustNewConstMetric(descStalls, prometheus.CounterValue, float64(st.Stalls))
}

// system sends the session count and the machine's metrics, omitting unavailable values.
func (c *Collector) system(out chan<- prometheus.Metric) {
	if view, _, err := c.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any}); err == nil {
		if n, err := view.SessionCount(0); err == nil {
			out <- prometheus.MustNewConstMetric(descSessions, prometheus.GaugeValue, float64(n))
		}
		view.Close()
	}
	s, ok := c.machine()
	if !ok {
		return
	}
	if s.CPU != nil {
		out <- prometheus.MustNewConstMetric(descCPU, prometheus.GaugeValue, *s.CPU)
	}
	for _, m := range []struct {
		desc  *prometheus.Desc
		kind  prometheus.ValueType
		value *uint64
	}{
		{descMemoryUsed, prometheus.GaugeValue, s.MemoryUsed},
		{descMemoryTotal, prometheus.GaugeValue, s.MemoryTotal},
		{descDiskUsed, prometheus.GaugeValue, s.DiskUsed},
		{descDiskTotal, prometheus.GaugeValue, s.DiskTotal},
		{descReceived, prometheus.CounterValue, s.Received},
		{descSent, prometheus.CounterValue, s.Sent},
	} {
		if m.value != nil {
			out <- prometheus.MustNewConstMetric(m.desc, m.kind, float64(*m.value))
		}
	}
}

func one(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
