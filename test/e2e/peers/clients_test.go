package peers

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// TestClientsSurviveKills lets official clients of both eras work through a
// balancer, at the endpoint of a server, at a virtual server and where tools are
// searched, while every node in turn is killed and started again. Nothing is lost
// (each step is answered or fails with a reason), no call is done twice, and a
// session keeps its id.
func TestClientsSurviveKills(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 3)
	upstream := fakes.StartCounted(t)
	if out, talk, code := c.Run("upstreams", "add", "demo", upstream.URL+"/mcp"); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	fixture.AwaitListed(c, 1)
	fixture.PutVirtualAll(c, "demo")
	b := fakes.StartBalancer(t, "", c.MCPAddrs()...)
	running := startClients(t, c.Token, upstream,
		place{b.URL + "/servers/demo/mcp", "", sdks},
		place{b.URL + fakes.VirtualPath, "", sdks[1:]},
		place{fakes.Renaming{Alias: "demo", Address: fakes.FindPath}.Start(t, b.URL), "demo__", sdks[1:]},
	)
	kills := fixture.KillInTurn(c, running.done, 2*time.Second)
	running.judge()
	t.Logf("%d kills", kills)
}

// sdks are the official TypeScript clients, as test/e2e/peers/programs/client.mjs names them:
// version 1, and version 2 with sessions and with the newest revision that it is offered.
var sdks = []string{"1", "legacy", "auto"}

// sdkClients are the official clients of both eras, each in a process of its own.
type sdkClients struct {
	t       *testing.T
	server  *fakes.Counted
	done    chan struct{} // closed when all have ended
	mu      sync.Mutex
	outputs map[string]string // by client
}

// A place is where some of the clients work, with the tools of a counted upstream.
type place struct {
	url    string
	prefix string // of the names of the tools there
	sdks   []string
}

// startClients lets the clients work for 25 s. It returns when each has made a call: a
// client that meets a kill while it opens its session gives up.
func startClients(t *testing.T, token string, server *fakes.Counted, places ...place) *sdkClients {
	t.Helper()
	c := &sdkClients{t: t, server: server, done: make(chan struct{}), outputs: make(map[string]string)}
	var running sync.WaitGroup
	all := 0
	for i, at := range places {
		for _, sdk := range at.sdks {
			all++
			script, dir := nodejs.PeerFile(t, "load.mjs"), t.TempDir()
			running.Go(func() {
				text, code := nodejs.Run(t, dir, []string{"TOOL_PREFIX=" + at.prefix}, script, at.url, token, "25", sdk)
				if code != 0 {
					t.Errorf("SDK %s ends with %d:\n%s", sdk, code, clustertest.LastLines(text, 20))
				}
				c.mu.Lock()
				defer c.mu.Unlock()
				c.outputs[fmt.Sprintf("SDK %s, place %d", sdk, i+1)] = text
			})
		}
	}
	go func() { // ends with the clients, which end with the test
		running.Wait()
		close(c.done)
	}()
	clustertest.Eventually(t, fmt.Sprintf("%d clients work", all), func() bool { return server.Clients() == all })
	return c
}

// judge compares what every client saw with what the upstream did, once all have
// ended.
func (c *sdkClients) judge() {
	c.t.Helper()
	<-c.done
	for name, text := range c.outputs {
		fixture.CheckSteps(c.t, name, text, c.server)
	}
}
