package catalog

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the listing metrics of the leader. Label values are fixed strings or upstream
// aliases, so their number is bounded.
type Metrics struct {
	listings      *prometheus.CounterVec // by result
	notifications *prometheus.CounterVec // by upstream
}

// NewMetrics returns new Metrics and registers them with r, unless r is nil.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		listings: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_catalog_listings_total",
			Help: "Upstream listings by this node as the leader, by result: written, same (unchanged), failed.",
		}, []string{"result"}),
		notifications: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "mcpraft_catalog_changes_heard_total",
			Help: "List change notifications from an upstream. The upstream is listed at most once per second.",
		}, []string{"upstream"}),
	}
	if r != nil {
		r.MustRegister(m.listings, m.notifications)
	}
	return m
}

// deleteUpstream deletes the metrics of a removed upstream.
func (m *Metrics) deleteUpstream(alias string) { m.notifications.DeleteLabelValues(alias) }

var (
	descItems = prometheus.NewDesc("mcpraft_catalog_items",
		"Items of an upstream that are visible to clients, by list: tools, resources, templates, prompts, skills.", []string{"upstream", "list"}, nil)
	descQuarantined = prometheus.NewDesc("mcpraft_catalog_quarantined_items",
		"Quarantined items of an upstream, which clients cannot see. Run mcpraft upstreams show to list them.", []string{"upstream"}, nil)
	descTruncated = prometheus.NewDesc("mcpraft_catalog_truncated",
		"1 if the upstream's lists exceed the catalog limits and are truncated.", []string{"upstream"}, nil)
	descUnapproved = prometheus.NewDesc("mcpraft_tools_unapproved",
		"New or changed tools, prompts, resources and templates of a server that await review with mcpraft tools review.", []string{"server"}, nil)
	descHeld = prometheus.NewDesc("mcpraft_tools_held",
		"Tools, prompts, resources and templates of a server that are hidden from clients until they are approved.", []string{"server"}, nil)
	descIncompatible = prometheus.NewDesc("mcpraft_catalog_incompatible_tools",
		"Tools of an upstream that clients see, and whose input schema a model provider rejects. Run mcpraft upstreams show to list them.", []string{"upstream"}, nil)
	descFailing = prometheus.NewDesc("mcpraft_catalog_failing",
		"1 if the latest listing of the upstream failed. The previous listing remains in use.", []string{"upstream"}, nil)
)

// Collector returns a collector that reports the contents of this node's catalog.
func (c *Catalog) Collector() prometheus.Collector { return collector{c} }

type collector struct{ of *Catalog }

// Describe sends nothing, which makes the collector unchecked. Its descriptors are fixed.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect reports metrics from the current Snapshot.
func (c collector) Collect(out chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, v int, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
	}
	now := c.of.Now()
	for s := range now.All.Slices() {
		asked, held := s.Asked()
		send(descUnapproved, asked, s.Alias)
		send(descHeld, held, s.Alias)
	}
	for s := range now.Shown.Slices() {
		for _, k := range AllKinds() {
			send(descItems, len(s.Items(k)), s.Alias, k.String())
		}
		send(descQuarantined, s.Hidden, s.Alias)
		send(descIncompatible, len(filtered(s.Items(Tool), func(i *Item) bool { return len(i.Incompatible) > 0 })), s.Alias)
		send(descTruncated, one(s.Truncated), s.Alias)
		send(descFailing, one(s.Err != ""), s.Alias)
	}
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}
