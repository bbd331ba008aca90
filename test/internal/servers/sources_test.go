package servers

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/registrytest"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

func TestUpdateChecksSurviveALostLeaderAndARestore(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c, registry, ctx := Start(t, Options{Archive: true}), new(registrytest.Registry), t.Context()
		must := func(_ any, _ adminapi.Info, err error) {
			t.Helper()
			c.check(err)
		}
		expectAlarm := func(want bool) {
			t.Helper()
			time.Sleep(5 * time.Second)
			status, _, err := c.Admin(c.Leader()).ClusterStatus(ctx, new(adminapi.ClusterStatusRequest))
			if err != nil || strings.Contains(fmt.Sprint(status.Problems), "upstream_origin") != want {
				t.Fatalf("problems: %q, %v", status.Problems, err)
			}
		}
		c.Serve("registry:80", registry)
		registry.Publish(t, "deprecated", `{"name":"com.example/wiki","version":"1"}`)
		must(c.Admin().PutObject(ctx, record.SourceKind, record.OfficialSource, record.Source{URL: "http://registry"}, adminapi.WriteOptions{}))
		origin := &record.UpstreamOrigin{Source: record.OfficialSource, Name: "com.example/wiki", Version: "1"}
		spec := adminapi.UpstreamSpec{Transport: "http", URL: "http://registry/mcp", Origin: origin}
		must(c.Admin().PutUpstream(ctx, &adminapi.PutUpstreamRequest{Alias: "wiki", UpstreamSpec: spec}))
		must(c.Admin().CheckUpdates(ctx, new(adminapi.CheckUpdatesRequest)))
		old := c.Leader()
		c.Kill(old)
		expectAlarm(true)
		c.Restart(old)

		_, err := c.Admin().LabelPITR(ctx, adminapi.PITRLabelSpec{Name: "before"})
		c.check(err)
		registry.Publish(t, "active", `{"name":"com.example/wiki","version":"1"}`)
		must(c.Admin().CheckUpdates(ctx, new(adminapi.CheckUpdatesRequest)))
		expectAlarm(false)
		c.Restore("before")
		expectAlarm(true)
		must(c.Admin().SourceEntry(ctx, &adminapi.SourceEntryRequest{EntryReference: adminapi.EntryReference{Name: origin.Name}}))
	})
}
