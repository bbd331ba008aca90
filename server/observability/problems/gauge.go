package problems

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// gaugeTimeout is below the default timeout of a scrape, so that a hung node does not make the
	// other nodes appear to be down.
	gaugeTimeout = 5 * time.Second

	maxSeries = 1000 // that name an upstream
)

var gaugeDesc = prometheus.NewDesc("mcpraft_problems",
	"Entries of the list that status shows, for the whole cluster. name is the alarm, or no_leader, unreachable, data_lost or not_ready. "+
		"local is true for the problems of the reporting node. After 1,000 series, upstream is _other.",
	[]string{"level", "kind", "name", "node", "upstream", "local"}, nil)

// A Gauge exports the list of the status that it returns. It counts entries of any kind, and exports none of
// their texts, which can name users.
type Gauge func(context.Context) (adminapi.ClusterStatus, error)

// Describe implements prometheus.Collector.
func (Gauge) Describe(to chan<- *prometheus.Desc) { to <- gaugeDesc }

// Collect implements prometheus.Collector. It always sends a series, so that an empty list differs from
// missing data.
func (g Gauge) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), gaugeTimeout)
	defer cancel()
	s, err := g(ctx)
	if err != nil {
		s.Attention = []adminapi.Problem{{Level: adminapi.ProblemUnknown, Kind: adminapi.ProblemCluster}}
	}
	type series struct{ level, kind, name, node, upstream string }
	counts := map[series]float64{{level: adminapi.ProblemFail, kind: adminapi.ProblemCluster}: 0}
	for _, p := range s.Attention {
		key := series{p.Level, p.Kind, p.Name, p.Node, p.Upstream}
		if _, known := counts[key]; !known && key.upstream != "" && len(counts) > maxSeries {
			key.upstream = "_other"
		}
		counts[key]++
	}
	for k, n := range counts {
		local := strconv.FormatBool(k.node != "" && k.node == s.Answered)
		to <- prometheus.MustNewConstMetric(gaugeDesc, prometheus.GaugeValue, n, k.level, k.kind, k.name, k.node, k.upstream, local)
	}
}
