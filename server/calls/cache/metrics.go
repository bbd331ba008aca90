package cache

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A useMetric is a metric that is reported per upstream and level.
type useMetric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	of   func(*adminapi.CacheUse) float64
}

func ofUse(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"upstream", "level"}, nil)
}

var (
	useMetrics = []useMetric{
		{ofUse("mcpraft_cache_hits_total", "Requests served from a cache level."), prometheus.CounterValue, func(u *adminapi.CacheUse) float64 { return float64(u.Hits) }},
		{ofUse("mcpraft_cache_misses_total", "Requests not found in a cache level."), prometheus.CounterValue, func(u *adminapi.CacheUse) float64 { return float64(u.Misses) }},
		{ofUse("mcpraft_cache_served_bytes_total", "Bytes of results served from the cache."), prometheus.CounterValue, func(u *adminapi.CacheUse) float64 { return float64(u.Served) }},
		{ofUse("mcpraft_cache_saved_seconds_total", "Upstream time saved by results served from the cache."), prometheus.CounterValue, func(u *adminapi.CacheUse) float64 { return u.Saved.Duration().Seconds() }},
		{ofUse("mcpraft_cache_voided_total", "Cached results that were invalidated by a later change."), prometheus.CounterValue, func(u *adminapi.CacheUse) float64 { return float64(u.Voided) }},
		{ofUse("mcpraft_cache_dropped_total", "Results not written to a cache level because its queue was full or the write failed."), prometheus.CounterValue, func(u *adminapi.CacheUse) float64 { return float64(u.Dropped) }},
		{ofUse("mcpraft_cache_entries", "Results in memory and on disk, counted every 10 s."), prometheus.GaugeValue, func(u *adminapi.CacheUse) float64 { return float64(u.Entries) }},
		{ofUse("mcpraft_cache_bytes", "Bytes of the results in memory and on disk, counted every 10 s."), prometheus.GaugeValue, func(u *adminapi.CacheUse) float64 { return float64(u.Bytes) }},
	}
	errorsMetric  = prometheus.NewDesc("mcpraft_cache_errors_total", "Failed reads, writes and probes of a cache level.", []string{"level"}, nil)
	damagedMetric = prometheus.NewDesc("mcpraft_cache_damaged_total", "Values in a cache level that differ from what the cluster wrote.", []string{"level"}, nil)
)

// Collector returns a Prometheus collector for this node's cache metrics.
func (c *Cache) Collector() prometheus.Collector { return collector{c} }

type collector struct{ c *Cache }

func (collector) Describe(to chan<- *prometheus.Desc) {
	for _, m := range useMetrics {
		to <- m.desc
	}
	to <- errorsMetric
	to <- damagedMetric
}

func (k collector) Collect(to chan<- prometheus.Metric) {
	for _, u := range k.c.uses() {
		for _, m := range useMetrics {
			to <- prometheus.MustNewConstMetric(m.desc, m.kind, m.of(&u), u.Upstream, u.Level)
		}
	}
	for _, l := range k.c.outer {
		to <- prometheus.MustNewConstMetric(errorsMetric, prometheus.CounterValue, float64(l.errors.Load()), l.id.String())
		to <- prometheus.MustNewConstMetric(damagedMetric, prometheus.CounterValue, float64(l.damaged.Load()), l.id.String())
	}
}
