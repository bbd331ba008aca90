package homearchive

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	// maxOutsidePaths limits the upstreams in a census.
	maxOutsidePaths = 100

	// censusReuse is the lifetime of a cached census, as a multiple of the time that it took.
	censusReuse = 100
)

// A census counts the bindings in the replicated state.
type census struct {
	nodes        map[string]nodeCensus // the nodes with homes
	outsidePaths []string              // the upstreams with paths outside their homes
}

// A nodeCensus counts the homes on one node.
type nodeCensus struct {
	homes    int
	archived int // homes whose bindings name an archive
}

// A censusCache holds the latest census of this node.
type censusCache struct {
	mu      sync.Mutex
	latest  nodeCensus
	expires time.Time
}

func (a *Archiver) takeCensus(ctx context.Context, mode raftnode.ReadMode) (census, error) {
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return census{}, err
	}
	defer view.Close()
	c := census{nodes: make(map[string]nodeCensus)}
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return census{}, err
		}
		hasPaths := len(f.Paths) > 0 || f.Written
		if hasPaths && len(c.outsidePaths) < maxOutsidePaths {
			c.outsidePaths = append(c.outsidePaths, f.ID.Alias)
		}
		if !f.Home {
			continue
		}
		node := c.nodes[f.Node]
		node.homes++
		if !f.Archive.ID.IsZero() {
			node.archived++
		}
		c.nodes[f.Node] = node
	}
	return c, nil
}

// localCensus counts the homes on this node. With many homes, the result can be some seconds old.
func (a *Archiver) localCensus() nodeCensus {
	cache := &a.census
	cache.mu.Lock()
	defer cache.mu.Unlock()
	began := time.Now()
	if began.Before(cache.expires) {
		return cache.latest
	}
	c, err := a.takeCensus(context.Background(), raftnode.Any) // a local read does not block
	if err != nil {
		return cache.latest // status reports a replica that cannot be read
	}
	cache.latest = c.nodes[a.c.Self]
	cache.expires = began.Add(min(censusReuse*time.Since(began), time.Minute))
	return cache.latest
}

func gauge(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("mcpraft_"+name, help, nil, nil)
}

var (
	descHomes      = gauge("backup_homes", "Homes of stdio servers on this node.")
	descUnarchived = gauge("backup_homes_without_archive", "Homes on this node that have never been archived, and would be lost with it.")
	descFailing    = gauge("backup_homes_failing", "Homes on this node whose latest attempt at an archive has failed, up to 1,000.")
)

// Describe implements prometheus.Collector.
func (a *Archiver) Describe(out chan<- *prometheus.Desc) {
	out <- descHomes
	out <- descUnarchived
	out <- descFailing
}

// Collect implements prometheus.Collector.
func (a *Archiver) Collect(out chan<- prometheus.Metric) {
	c := a.localCensus()
	failures, _ := a.currentFailures()
	out <- prometheus.MustNewConstMetric(descHomes, prometheus.GaugeValue, float64(c.homes))
	out <- prometheus.MustNewConstMetric(descUnarchived, prometheus.GaugeValue, float64(c.homes-c.archived))
	out <- prometheus.MustNewConstMetric(descFailing, prometheus.GaugeValue, float64(len(failures)))
}
