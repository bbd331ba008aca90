package problems

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestASteadyShareIsAProblemWhileItLasts(t *testing.T) {
	for _, test := range []struct {
		share float64
		nodes int
		every time.Duration
	}{{0.3, 1, 2 * time.Millisecond}, {0.3, 3, time.Second}, {0.3, 3, 20 * time.Second}, {0.12, 3, 10 * time.Millisecond}, {0.6, 5, time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			random, trackers := rand.New(rand.NewPCG(1, 2)), make([]*Tracker, test.nodes)
			for i := range trackers {
				trackers[i] = NewTracker()
			}
			// reported sends n calls, and reports whether the upstream then has errors.
			reported := func(n int, share float64) bool {
				for range n {
					var o exchange.Outcome
					if time.Sleep(test.every); random.Float64() < share {
						o = exchange.Outcome{Result: exchange.Lost, Cause: callcause.HTTPStatus, UpstreamStatus: 500}
					}
					trackers[random.IntN(test.nodes)].Message(message(mcp.ToolsCall, strconv.Itoa(random.IntN(4)), "x", o))
				}
				var all []Outcome
				for node, tracker := range trackers {
					for _, o := range tracker.Report([]string{"crm"})["crm"] {
						o.Node = strconv.Itoa(node)
						all = append(all, o)
					}
				}
				return slices.ContainsFunc(OfUpstream(&adminapi.Upstream{Alias: "crm"}, Evidence{Outcomes: all}), func(p adminapi.Problem) bool { return p.Kind == adminapi.ProblemUpstreamErrors })
			}
			reported(200, test.share)
			for scrape := range 60 {
				if !reported(17, test.share) {
					t.Errorf("%+v: scrape %d has no problem", test, scrape)
				}
			}
			if reported(150, 0) {
				t.Errorf("%+v: the problem outlasts the failures", test)
			}
		})
	}
}
