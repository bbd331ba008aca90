package archive

import (
	"cmp"
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics holds one node's archive metrics. The counters advance only while the node leads.
// [Archiver.Collect] provides the metrics that every node reports at all times.
type Metrics struct {
	segments prometheus.Counter
	entries  prometheus.Counter
	bytes    prometheus.Counter // as stored in the destination
	failures *prometheus.CounterVec
	lost     prometheus.Counter // entries
	jobs     *prometheus.CounterVec
	pruned   *prometheus.CounterVec
	damaged  prometheus.Gauge
}

// NewMetrics creates a node's archive metrics and registers them with r, unless r is nil.
func NewMetrics(r prometheus.Registerer) *Metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: "mcpraft", Subsystem: "wal_archive", Name: name, Help: help})
	}
	m := &Metrics{
		segments: counter("segments_total", "Log segments archived by this node."),
		entries:  counter("entries_total", "Log entries archived by this node."),
		bytes:    counter("bytes_total", "Bytes of log segments that this node stored in the destination."),
		lost:     counter("lost_entries_total", "Entries that were truncated from the log before they could be archived."),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "mcpraft", Subsystem: "wal_archive", Name: "errors_total", Help: "Failed archiving attempts, by error kind.",
		}, []string{"kind"}),
		jobs: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "mcpraft", Subsystem: "backup", Name: "errors_total", Help: "Scheduled backups, verifications and prunes that failed, by error kind.",
		}, []string{"work", "kind"}),
		pruned: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "mcpraft", Subsystem: "backup", Name: "pruned_total", Help: "Backups and log segments deleted by scheduled pruning under the retention policy.",
		}, []string{"what"}),
		damaged: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "mcpraft", Subsystem: "pitr", Name: "damaged_objects", Help: "Log archive objects that were damaged or missing in this node's last scheduled full verification.",
		}),
	}
	if r != nil {
		r.MustRegister(m.segments, m.entries, m.bytes, m.failures, m.lost, m.jobs, m.pruned, m.damaged)
	}
	return m
}

func (m *Metrics) observeSegment(s *sealed) {
	m.segments.Inc()
	m.entries.Add(float64(s.Footer.Count))
	m.bytes.Add(float64(s.Size))
}

func (m *Metrics) deleted(p Pruning) {
	m.pruned.WithLabelValues("backup").Add(float64(len(p.Deleted)))
	m.pruned.WithLabelValues("segment").Add(float64(p.Removed))
}

func gauge(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("mcpraft_"+name, help, labels, nil)
}

var (
	descLagEntries = gauge("wal_archive_lag_entries", "Log entries that are applied but not archived.")
	descLagSeconds = gauge("wal_archive_lag_seconds", "Age of the oldest unarchived change, which is the data loss if all nodes were lost. 0 if all changes are archived.")
	descFlush      = gauge("wal_archive_flush_seconds", "Maximum age of a change before it is archived (pitr.wal_archive.flush on this node).")
	descConfirmed  = gauge("wal_archive_confirmed_index", "Index up to which the log has been archived and read back.")
	descSuccess    = gauge("wal_archive_last_success_timestamp_seconds", "Log time at which the latest segment was accepted.")
	descSpool      = gauge("wal_spool_bytes", "Disk space used by this node's log, including archived entries.")
	descSpoolMax   = gauge("wal_spool_max_bytes", "Log size above which unarchived entries are truncated.")
	descGaps       = gauge("pitr_gaps", "Number of times entries on this timeline were lost before they could be archived. Resets to 0 when the latest loss is older than pitr.retention.")
	descBackup     = gauge("backup_last_success_timestamp_seconds", "Time at which the latest backup on this timeline was stored. 0 if no backup exists.")
	descInterval   = gauge("backup_interval_seconds", "Time between the next two backups in this node's schedule.")
	descVerifyEach = gauge("backup_verify_interval_seconds", "Time between the next two verifications in this node's schedule. 0 if none are scheduled.")
	descVerify     = gauge("backup_verify_last_success_timestamp_seconds", "Log time at which a backup on this timeline last passed verification at this level or deeper. 0 if the level is scheduled and no backup has passed.", "level")
	descDrill      = gauge("restore_drill_seconds", "Duration of the latest successful restore drill, including replay of any archived log since the previous backup. Approximates the recovery time.")
)

// Describe sends nothing, which makes this an unchecked collector. Its descriptors are fixed.
func (a *Archiver) Describe(chan<- *prometheus.Desc) {}

// Collect reports the archive's state from the local replica. Every node reports the same state, so
// alerts do not depend on which node is scraped or is the leader.
func (a *Archiver) Collect(out chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	at, err := a.position(context.Background()) // a local read does not block
	if err != nil {
		return
	}
	if a.c.Store == nil {
		return // without a destination, nothing can be overdue
	}
	send(descBackup, seconds(at.backedUp(time.Now())))
	schedule := a.current().Schedule
	send(descInterval, cmp.Or(schedule.Backup.interval(time.Now()), baseAge).Seconds())
	send(descVerifyEach, schedule.Verify.interval(time.Now()).Seconds())
	for level := range depths {
		if at := at.verified(level); !at.IsZero() || schedule.wants(level) {
			send(descVerify, seconds(at), string(level))
		}
	}
	if v := at.Drilled; v != nil {
		send(descDrill, float64(v.TookMS)/1000)
	}
	if !a.pitr.Enabled {
		return
	}
	send(descFlush, a.pitr.Flush.Seconds())
	send(descConfirmed, float64(at.Last))
	send(descGaps, float64(at.recentGaps(a.current().History, time.Now())))
	send(descSpoolMax, float64(a.pitr.SpoolBytes))
	if at.Sequence > 0 {
		send(descSuccess, seconds(at.offsets.Date(at.Advanced).Time()))
	}
	lag, err := a.lag(at)
	if err != nil {
		return
	}
	send(descLagEntries, float64(lag.Entries))
	send(descLagSeconds, lag.Age(time.Now()).Seconds())
	send(descSpool, float64(lag.Bytes))
}

// recentGaps returns the number of gaps, or 0 if the latest gap is older than retention.
func (p archivePosition) recentGaps(retention time.Duration, now time.Time) uint64 {
	if p.offsets.Date(p.Gapped).Add(retention).Time().Before(now) {
		return 0
	}
	return p.Gaps
}

// seconds returns t as Unix seconds. The zero time yields 0, so "never" looks like long ago.
func seconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}
