package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestStoredMessagesPassTheGuardrailsOfTheReadersNewGroup(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		idp, c := fakes.StartIDP(t, ""), clustertest.New(t, "e2e", 3)
		c.Settings = idp.Settings()
		c.StartAll()
		c.AwaitClusterVersion(fsm.MaxVersion)
		_, url := fakes.StartServer(t, fakeserver.Modern)
		c.Must("upstreams", "add", "crm", url)
		fixture.AwaitListed(c, 1)
		var checks atomic.Int32
		service := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			checks.Add(1)
			fmt.Fprint(w, `{"decision":"allow"}`)
		}))
		t.Cleanup(service.Close)
		c.MustAll(
			"guardrails put words --on server/crm --who group:corp#temps --pattern computed|crashed|Enter|Hello --in results --action redact",
			"guardrails put once --on crm__greet --action once",
			"guardrails put service --on crm__slow_compute --in results --webhook "+service.URL,
		)
		memberOf := func(group string) *goclient.Raw {
			return &goclient.Raw{UpstreamPath: goclient.PathsOf("crm")[1], Token: idp.Sign(t, "mcp", "ann", []string{fakes.DefaultScope}, group), Era: goclient.ModernEra, Tasks: true}
		}
		before, after := memberOf("staff"), memberOf("temps")
		for tool, word := range map[string]string{"slow_compute": "computed", "protocol_error_job": "crashed", "confirm_delete": "Enter", "greet": "Hello"} {
			method, params := "tools/call", before.ToolCall(tool, goclient.Object{"key": tool, "seconds": 3})
			if id := before.Must(t, c.Nodes[0].MCP, method, params).Result.TaskID; id != "" {
				method, params = "tasks/get", goclient.Object{"taskId": id}
			}
			read := func(client *goclient.Raw) string { return client.Must(t, c.Nodes[1].MCP, method, params).String() }
			clustertest.Eventually(t, "the stored message of "+tool, func() bool { return strings.Contains(read(before), word) })
			checks.Store(0)
			if read(before); checks.Load() != 0 {
				t.Errorf("%s: a read has repeated a check that the result had passed", tool)
			}
			if got := read(after); strings.Contains(got, word) || !strings.Contains(got, "[redacted:") {
				t.Errorf("%s: a member of the group read %s", tool, got)
			}
		}
	})
}
