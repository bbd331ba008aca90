package peers

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// TestConformanceAcrossEras runs the scenarios of server-to-client requests against a server of
// the other era, and the scenarios of tasks against every kind of server. Each request goes to the
// next node.
func TestConformanceAcrossEras(t *testing.T) {
	t.Parallel()
	c := fixture.StartFakeCluster(t, lateStreams)
	var all sync.WaitGroup
	for mode, sets := range map[fakeserver.Mode][]nodejs.ScenarioSet{
		fakeserver.Legacy: slices.Concat(nodejs.TaskScenarios, nodejs.ModernInputScenarios),
		fakeserver.Modern: slices.Concat(nodejs.TaskScenarios, nodejs.LegacyInputScenarios),
		fakeserver.Plain:  nodejs.TaskScenarios,
	} {
		expected, err := os.ReadFile(filepath.Join("testdata", "conformance", "fake-"+string(mode)+".yml"))
		if err != nil {
			t.Fatal(err)
		}
		for _, set := range sets {
			url := fakes.StartBalancer(t, c.Token, c.MCPAddrs()...).URL + goclient.PathsOf(mode)[0].Path
			all.Go(func() { t.Run(string(mode)+"/"+set.Prefix, func(t *testing.T) { set.Run(t, url, string(expected)) }) })
		}
	}
	all.Wait()
}
