package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/kit/registrytest"
)

func TestUpdateChecksSurviveALostLeaderAndARestore(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c, registry, ctx := clustertest.New(t, "test", 3), new(registrytest.Registry), t.Context()
		c.EnableArchive()
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		c.AwaitBackup()
		must := func(_ any, _ adminapi.Info, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		expectAlarm := func(want bool) {
			t.Helper()
			time.Sleep(5 * time.Second)
			status, _, err := c.Client(c.Leader()).ClusterStatus(ctx, new(adminapi.ClusterStatusRequest))
			if err != nil || strings.Contains(fmt.Sprint(status.Problems), "upstream_origin") != want {
				t.Fatalf("problems: %q, %v", status.Problems, err)
			}
		}
		source := clustertest.NewServer(registry)
		t.Cleanup(source.Close)
		registry.Publish(t, "deprecated", `{"name":"com.example/wiki","version":"1"}`)
		must(c.Client().PutObject(ctx, record.SourceKind, record.OfficialSource, record.Source{URL: source.URL}, adminapi.WriteOptions{}))
		origin := &record.UpstreamOrigin{Source: record.OfficialSource, Name: "com.example/wiki", Version: "1"}
		spec := adminapi.UpstreamSpec{Transport: "http", URL: source.URL + "/mcp", Origin: origin}
		must(c.Client().PutUpstream(ctx, &adminapi.PutUpstreamRequest{Alias: "wiki", UpstreamSpec: spec}))
		must(c.Client().CheckUpdates(ctx, new(adminapi.CheckUpdatesRequest)))
		old := c.Leader()
		c.Nodes[old].Kill()
		expectAlarm(true)
		c.Start(old)
		c.Ready(old)

		c.Must("pitr", "label", "before")
		registry.Publish(t, "active", `{"name":"com.example/wiki","version":"1"}`)
		must(c.Client().CheckUpdates(ctx, new(adminapi.CheckUpdatesRequest)))
		expectAlarm(false)
		c.RestoreInMemory("before")
		expectAlarm(true)
		must(c.Client().SourceEntry(ctx, &adminapi.SourceEntryRequest{Name: origin.Name}))
	})
}
