package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A round of input and a task wait at the first URL, and then at the fallback URL.
func TestWaitingCallContinuesWhileItsAddressRemains(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFieldCluster(t)
		added := clustertest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if method := r.Header.Get("Mcp-Method"); method == "tools/call" || strings.HasPrefix(method, "tasks/") {
				t.Errorf("a server that was added during a call has received %s", method)
			}
			c.fakes[2].ServeHTTP(w, r)
		}))
		added.StartTLS()
		t.Cleanup(func() { added.CloseClientConnections(); added.Close() })
		c.urls[2] = added.URL
		for pass, name := range []string{"first", "fallback"} {
			if pass == 1 {
				c.urls[0] = "https://" + clustertest.FreeAddrs(t, 1)[0]
			}
			for i, change := range fieldChanges {
				if strings.HasPrefix(change.before, asStdio) || change.before == asREST { // a REST API asks for no input
					continue
				}
				if testing.Short() && i%2 != pass { // each field at one of the URLs
					continue
				}
				t.Run(name+"/"+change.field, func(t *testing.T) {
					alias := fmt.Sprint(name, i)
					c.put(alias, change.before)
					finishRound, finishTask := c.startWaiting(t, alias, "ask"), c.startWaiting(t, alias, "confirm_delete")
					c.put(alias, change.before, change.after)
					finishRound()
					finishTask()
					c.Must("upstreams", "rm", alias)
				})
			}
		}
	})
}

// startWaiting calls a tool that asks for input. finish replies, and checks the outcome against the
// upstream's addresses at that time.
func (c *fieldCluster) startWaiting(t *testing.T, alias, tool string) (finish func()) {
	node, key := c.Nodes[0].MCP, alias+tool
	client := &goclient.Raw{UpstreamPath: goclient.PathsOf(alias)[0], Token: c.Token, Era: goclient.ModernEra, Tasks: tool != "ask"}
	params := client.ToolCall(tool, goclient.Object{"key": key})
	began := client.Must(t, node, "tools/call", params)
	if began.Result.TaskID+began.Result.RequestState == "" {
		t.Fatalf("%s does not wait: %v", tool, began)
	}
	addresses := new(new(c.stored(alias)).Record(alias)).Addresses()
	served := addresses[c.fakes[1].Record(key).Starts]
	return func() {
		now := new(c.stored(alias)).Record(alias)
		var r goclient.RawResponse
		if now.Disabled && client.Tasks { // its endpoint can reject every poll
			r = client.Must(t, node, "tasks/get", goclient.Object{"taskId": began.Result.TaskID})
		} else {
			r = client.Complete(t, node, params, began.Result)
		}
		continues := !now.Disabled && slices.Contains(now.Addresses(), served)
		if completed := r.Result.Has("Ada") || r.Result.Result.Has("Ada"); completed != continues {
			t.Errorf("%s: got %v, want a result: %t", tool, r, continues)
		}
		starts, replies := 0, 0
		for _, fake := range c.fakes {
			starts, replies = starts+fake.Record(key).Starts, replies+fake.Record(key).Responses
		}
		if starts != 1 || replies > 0 != continues {
			t.Errorf("%s: the servers recorded %d starts and %d replies", tool, starts, replies)
		}
	}
}
