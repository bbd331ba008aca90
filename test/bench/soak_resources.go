package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	sampleInterval = 5 * time.Second
	growthShare    = 0.05
)

// A resource has leveled off if its median in the last third of a run exceeds its median in the middle
// third by at most growthShare plus its slack. The first third is the warm-up. Medians ignore peaks,
// such as those of a backup.
var resources = []struct {
	name  string
	slack float64
	of    func(resourceSample) float64
}{
	{"heap_mib", 4, func(s resourceSample) float64 { return s.Heap }},
	{"resident_mib", 16, func(s resourceSample) float64 { return s.Resident }},
	{"goroutines", 20, func(s resourceSample) float64 { return s.Goroutines }},
	{"fds", 10, func(s resourceSample) float64 { return s.FDs }},
}

// A resourceSample describes one node at one point in time.
type resourceSample struct {
	Bench      string  `json:"bench"`
	Node       string  `json:"node"`
	Seconds    float64 `json:"seconds"`
	Heap       float64 `json:"heap_mib"`
	Resident   float64 `json:"resident_mib"`
	Goroutines float64 `json:"goroutines"`
	FDs        float64 `json:"fds"`
	CPU        float64 `json:"cpu_seconds"`
	Leader     bool    `json:"leader,omitempty"` // a new leader needs more of each resource
}

// thirds holds the samples of one node for each third of a run. No third is empty.
type thirds [3][]resourceSample

// watch prints samples for the duration of the run, and returns them by node. With -profile, it saves
// profiles at the end of each third.
func (s *soak) watch(ctx context.Context) (samples [nodes]thirds, err error) {
	began := time.Now()
	for third := range 3 {
		end := began.Add(s.o.duration * time.Duration(third+1) / 3)
		for more := true; more; more = time.Now().Before(end) {
			if !sleepUntil(ctx, time.Now().Add(sampleInterval)) {
				return samples, ctx.Err()
			}
			for node := range nodes {
				sample, err := s.sample(node, time.Since(began))
				if err != nil {
					return samples, fmt.Errorf("cannot sample %s: %w", nodeName(node), err)
				}
				printJSON(sample)
				samples[node][third] = append(samples[node][third], sample)
			}
		}
		if err := s.profile(ctx, third+1); err != nil {
			return samples, err
		}
	}
	return samples, nil
}

func (s *soak) sample(node int, elapsed time.Duration) (resourceSample, error) {
	const (
		heapGoal, gogc            = "go_memstats_next_gc_bytes", "go_gc_gogc_percent"
		resident, goroutines, fds = "process_resident_memory_bytes", "go_goroutines", "process_open_fds"
	)
	m, err := s.metrics(node, heapGoal, gogc, resident, goroutines, fds)
	// Nodes do not export the live heap, but the collector derives its goal from it. The estimate
	// includes a part of the stacks and global variables.
	live := m[heapGoal] / (1 + m[gogc]/100)
	return resourceSample{
		Bench: "soak/sample", Node: nodeName(node), Seconds: round(elapsed.Seconds()),
		Heap: round(live / (1 << 20)), Resident: round(m[resident] / (1 << 20)), Goroutines: m[goroutines], FDs: m[fds],
		CPU: m["process_cpu_seconds_total"], Leader: m["mcpraft_raft_is_leader"] == 1,
	}, err
}

func (s *soak) profile(ctx context.Context, third int) error {
	if s.o.profile == "" {
		return nil
	}
	err := os.MkdirAll(s.o.profile, 0o755)
	for node := 0; node < nodes && err == nil; node++ {
		prefix := filepath.Join(s.o.profile, fmt.Sprintf("soak-%s-%d", nodeName(node), third))
		err = saveProfiles(ctx, s.admins[node], prefix, []adminapi.DebugRequest{{Part: "heap"}, {Part: "goroutines"}})
	}
	return err
}

// A trend compares a node's use of a resource in the middle and last thirds of a run.
type trend struct {
	Bench    string  `json:"bench"`
	Node     string  `json:"node"`
	Resource string  `json:"resource"`
	Middle   float64 `json:"middle"`
	Last     float64 `json:"last"`
	Allowed  float64 `json:"allowed"`
}

// trendsOf returns a trend for each resource.
func trendsOf(samples thirds) (trends []trend) {
	for _, r := range resources {
		middle, last := median(samples[1], r.of), median(samples[2], r.of)
		trends = append(trends, trend{
			Bench: "soak/trend", Node: samples[0][0].Node, Resource: r.name,
			Middle: round(middle), Last: round(last), Allowed: round(middle*(1+growthShare) + r.slack),
		})
	}
	return trends
}

// check returns an error unless the resource has leveled off.
func (t trend) check() error {
	if t.Last > t.Allowed {
		return fmt.Errorf("%s of %s grew from %v to %v, above %v; compare the profiles that -profile DIR saves", t.Resource, t.Node, t.Middle, t.Last, t.Allowed)
	}
	return nil
}
