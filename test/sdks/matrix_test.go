package sdks

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

// A step is a call and its outcome.
type step struct {
	call fixture.ScriptCommand
	want outcome
}

func repeating(text string, times int) step {
	return step{fixture.ScriptCommand{Tool: "repeat", Arguments: map[string]any{"text": text, "times": times}}, outcome{Text: strings.Repeat(text, times)}}
}

// TestServersBehaveAsWithoutGateway expects the same outcomes directly and at both endpoints.
// A second upstream supports only the legacy era, which restricts the aggregate endpoint.
func TestServersBehaveAsWithoutGateway(t *testing.T) {
	progress, reported := progressCall("a", 2)
	var (
		basic = []step{
			{progress, reported},
			{fixture.ScriptCommand{Tool: "elicit"}, outcome{Text: "Ada"}},
			repeating("one\u2028two\u2029three\u0085", 2),
		}
		log    = step{fixture.ScriptCommand{Tool: "log"}, outcome{Text: "done", Logs: []string{"info: working"}}}
		sample = step{fixture.ScriptCommand{Tool: "sample"}, outcome{Text: "blue"}}
		inCall = step{fixture.ScriptCommand{Tool: "elicit_in_call"}, outcome{Text: "Ada"}} // only in the legacy era
		large  = repeating("x", 3<<19)                                                     // the Python SDK 2 reads it only as JSON
	)
	with := func(more ...step) []step { return slices.Concat(basic, more) }
	legacyServer := map[string][]step{
		"sdk1": with(log, sample, large), "sdk2-auto": with(log, sample), "fastmcp": with(log, sample), "java": with(log, sample, large),
	}
	_, older := startServer(t, "sdk1")
	for server, clients := range map[string]map[string][]step{
		"sdk1":     legacyServer,
		"java":     legacyServer,
		"java-sse": {"java": with(log, sample, large)},
		"fastmcp":  {"sdk1": with(log, large), "sdk2-auto": with(log, large), "fastmcp": with(log, large), "java": with(large)},
		"sdk2": {
			"sdk1": with(log, sample, inCall, large), "sdk2-legacy": with(log, sample, inCall), "sdk2-auto": with(log, sample, large),
			"sdk2-modern": with(log, sample, large), "fastmcp": with(log, sample, large), "java": with(log, sample, inCall, large),
		},
	} {
		t.Run(server+" server", func(t *testing.T) {
			_, url := startServer(t, server)
			c, b, _ := fixture.StartAggregate(t, map[string]string{"peer": url, "older": older})
			for library, steps := range clients {
				t.Run(library+" client", func(t *testing.T) {
					client := startClient(t, library)
					for _, at := range append([]endpoint{{name: "direct", url: url}}, gatewayEndpoints(b, "peer")...) {
						client.connect(at, c.Token)
						for _, s := range steps {
							got := client.call(s.call)
							if got.Tools = nil; !reflect.DeepEqual(got, s.want) {
								t.Errorf("%s: %s returned %.300q, want %.300q", at.name, s.call.Tool, got, s.want)
							}
						}
					}
				})
			}
		})
	}
}

// TestJavaClientLearnsOfChangesAfterARestart restarts the only node that has the client's GET stream.
func TestJavaClientLearnsOfChangesAfterARestart(t *testing.T) {
	_, url := startServer(t, "java")
	c, _, _ := fixture.StartAggregate(t, map[string]string{"first": url})
	client := startClient(t, "java")
	client.connect(endpoint{url: "http://" + c.Nodes[0].MCP + "/mcp"}, c.Token)
	c.Nodes[0].KillNow()
	c.Start(0)
	c.Ready(0)
	c.Must("upstreams", "add", "second", url)
	fixture.AwaitListed(c, 2)
	call := repeating("a", 1).call
	call.Tool = "first__" + call.Tool
	clustertest.Eventually(t, "the client's new list", func() bool { return slices.Contains(client.call(call).Tools, "second__repeat") })
}
