package cluster

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestAppNamesCanBeDisabled(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.New(t, "e2e", 1)
		c.Settings = append(c.Settings, "mcp.apps.names=false")
		c.StartAll()
		c.Must("upstreams", "add", "shop", fakes.StartAppServer(t, "shop"))
		fixture.AwaitInList(c, mcp.ToolsList, `"shop__refresh"`)
		list, call := goclient.RequestWithApps(c, 0, mcp.ToolsList, ""), goclient.RequestWithApps(c, 0, mcp.ToolsCall, "refresh")
		if strings.Contains(list, `"refresh"`) || !strings.Contains(call, "must use /servers/NAME/mcp") {
			t.Errorf("tools/list: %s\ntools/call: %s", list, call)
		}
	})
}
