package sdks

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

// TestPythonClientSurvivesNodeFailure kills the client's node 100 ms into a call that has sent
// nothing, and another node between two calls. Only the interrupted call fails.
func TestPythonClientSurvivesNodeFailure(t *testing.T) {
	server, url := startServer(t, "sdk1")
	c, b, _ := fixture.StartAggregate(t, map[string]string{"py": url})
	b.Drops.Store(true) // SDK 2 survives a 502, but not a connection that closes before the headers
	for _, library := range pythonLibraries {
		// The leader is killed during the call at one endpoint, and between calls at the other.
		for afterLeader, at := range gatewayEndpoints(b, "py") {
			t.Run(library+"/"+at.name, func(t *testing.T) {
				client := startClient(t, library)
				use := func(node int) int {
					b.Preferred.Store(&c.Nodes[node].MCP)
					return node
				}
				calls := func(when string) {
					t.Helper()
					for range 3 {
						if got := client.call(fixture.ScriptCommand{Tool: "add", Arguments: map[string]any{"a": 2, "b": 3}}); got.Text != "5" {
							t.Fatalf("a call %s returned %+v, want 5", when, got)
						}
					}
				}
				killAnd := func(node int, check func()) {
					c.Nodes[node].KillNow()
					defer c.Ready(node)
					defer c.Start(node)
					check()
				}

				node := use((c.Leader() + afterLeader) % 3)
				client.connect(at, c.Token)
				calls("before any failure")
				running := "running <" + t.Name() + ">"
				client.send(fixture.ScriptCommand{Tool: "silent", Arguments: map[string]any{"label": t.Name()}})
				server.Says(running)
				killAnd(node, func() {
					got := client.receive()
					t.Logf("the interrupted call raised %s", got.Error)
					if got.Error == "" {
						t.Errorf("the interrupted call returned %+v, want an error", got)
					}
					calls("after the interrupted call")
				})

				node = use((c.Leader() + 1 - afterLeader) % 3)
				calls("after the restart")
				killAnd(node, func() { calls("after a failure between calls") })
				if n := strings.Count(server.Output.String(), running); n != 1 {
					t.Errorf("the server ran the interrupted call %d times, want 1", n)
				}
			})
		}
	}
}

// progressCall returns a call that reports progress every 500 ms, and its expected outcome.
func progressCall(label string, steps int) (fixture.ScriptCommand, outcome) {
	want := outcome{Text: "done"}
	for step := range steps {
		want.Progress = append(want.Progress, fmt.Sprintf("%s %d/%d", label, step+1, steps))
	}
	return fixture.ScriptCommand{Tool: "progress", Arguments: map[string]any{"label": label, "steps": steps}, Progress: true}, want
}

// TestPythonServerSamplesOnGETStream calls a tool that sends a sampling request on the GET stream,
// as the first call of a session and after a call that held that stream for progress. The SDK drops
// the request if the stream is not open. The test repeats, because the balancer changes the nodes.
func TestPythonServerSamplesOnGETStream(t *testing.T) {
	_, url := startServer(t, "sdk1")
	c, b, _ := fixture.StartAggregate(t, map[string]string{"py": url})
	progress, _ := progressCall("a", 1)
	for name, before := range map[string][]fixture.ScriptCommand{"first call": nil, "after progress": {progress}} {
		for _, at := range gatewayEndpoints(b, "py") {
			t.Run(name+"/"+at.name, func(t *testing.T) {
				client := startClient(t, "sdk1")
				for range 6 {
					client.connect(at, c.Token)
					for _, call := range before {
						client.call(call)
					}
					if got := client.call(fixture.ScriptCommand{Tool: "sample"}); got.Text != "blue" {
						t.Fatalf("sample returned %+v, want blue", got)
					}
				}
			})
		}
	}
}

// TestPythonProgressExtendsTimeout runs concurrent calls that outlast the request timeout and
// report progress on the GET stream. The SDK uses the request ID as the progress token, so clients
// that send the same requests use the same token. Each client must receive only its own progress.
func TestPythonProgressExtendsTimeout(t *testing.T) {
	_, url := startServer(t, "sdk1")
	c := clustertest.Start(t, 3)
	upstreams := map[string][]string{"default": nil}
	for _, mode := range []string{"shared", "per_principal", "per_session", "per_call"} {
		upstreams[strings.ReplaceAll(mode, "_", "-")] = []string{"--session-mode", mode}
	}
	for name, flags := range upstreams {
		c.Must(append([]string{"upstreams", "add", name, url, "--request-timeout", "3s"}, flags...)...)
	}
	fixture.AwaitListed(c, len(upstreams))
	b := fakes.StartBalancer(t, "", c.MCPAddrs()...)
	clients := make([]*peerClient, 4) // more than there are nodes, so that two calls share a node
	for i := range clients {
		clients[i] = startClient(t, "sdk1")
	}
	for name := range upstreams {
		for i, client := range clients {
			client.connect(gatewayEndpoints(b, name)[i%2], c.Token)
		}
		for i, client := range clients {
			call, _ := progressCall(fmt.Sprint("client", i), 10)
			client.send(call)
		}
		for i, client := range clients {
			_, want := progressCall(fmt.Sprint("client", i), 10)
			if got := client.receive(); !reflect.DeepEqual(got, want) {
				t.Errorf("session mode %s: client %d received %+v, want %+v", name, i, got, want)
			}
		}
	}
	if got := clients[0].call(fixture.ScriptCommand{Tool: "silent", Arguments: map[string]any{"label": ""}}); got.Text == "done" {
		t.Errorf("a call without progress returned %+v, want a timeout", got)
	}
}

// TestPythonServerUsesPinnedVersion asks the server which protocol version the gateway uses.
func TestPythonServerUsesPinnedVersion(t *testing.T) {
	for server, versions := range map[string][]string{
		"sdk1": {"2025-03-26", "2025-06-18"},
		"sdk2": {"2025-06-18", "2025-11-25", "2026-07-28"},
	} {
		t.Run(server+" server", func(t *testing.T) {
			_, url := startServer(t, server)
			c := clustertest.Start(t, 3)
			for _, version := range versions {
				if out, stderr, code := c.Run("upstreams", "add", "v"+version, url, "--protocol-version", version); code != 0 {
					t.Fatalf("upstreams add exited with %d:\n%s%s", code, out, stderr)
				}
			}
			fixture.AwaitListed(c, len(versions))
			b := fakes.StartBalancer(t, "", c.MCPAddrs()...)
			for _, library := range []string{"sdk1", "sdk2-modern"} {
				t.Run(library+" client", func(t *testing.T) {
					client := startClient(t, library)
					for _, version := range versions {
						for _, at := range gatewayEndpoints(b, "v"+version) {
							client.connect(at, c.Token)
							if got := client.call(fixture.ScriptCommand{Tool: "version"}); got.Text != version {
								t.Errorf("%s: version returned %+v, want %s", at.name, got, version)
							}
						}
					}
				})
			}
		})
	}
}

// TestPythonParallelSessions makes 500 calls at once with one token and default settings. Each call
// opens a session, as the LangChain adapter does.
func TestPythonParallelSessions(t *testing.T) {
	for _, library := range []string{"sdk1", "langchain"} {
		t.Run(library, func(t *testing.T) {
			_, upstream := startServer(t, "sdk1")
			c, _, url := fixture.StartAggregate(t, map[string]string{"py": upstream})
			if got := runPython(t, library, nil, pythonFile(t, "parallel.py"), library, url, c.Token, "py__add", "500"); got != "500 ok" {
				t.Errorf("outcomes:\n%s\nwant 500 ok", got)
			}
		})
	}
}

// TestPythonExampleInDocs runs the program in docs/guides/clients.md.
func TestPythonExampleInDocs(t *testing.T) {
	page, err := os.ReadFile(clustertest.RepoFile("docs/guides/clients.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), "\n```python\n")
	if !found {
		t.Fatal("docs/guides/clients.md has no Python example")
	}
	program, _, _ := strings.Cut(rest, "```")
	c, _, url := fixture.StartAggregate(t, map[string]string{"demo": fakes.StartCounted(t).URL + "/mcp"})
	c.WriteFile("example.py", program)
	env := []string{"MCPRAFT_URL=" + url, "MCPRAFT_TOKEN=" + c.Token}
	if got := runPython(t, "sdk2", env, filepath.Join(c.Dir, "example.py")); got != "{'sum': 5}" {
		t.Errorf("the example printed %q, want {'sum': 5}", got)
	}
}

// TestPythonClientWithoutEarlyHeaders kills the client's node before the stream of a call has begun. That
// can close the client, which is why it gets early headers by default.
func TestPythonClientWithoutEarlyHeaders(t *testing.T) {
	f := fixture.StartEarlyFailure(t, "mcp.stream_after=5s")
	for _, library := range []string{"sdk1", "sdk2-legacy", "sdk2-modern"} {
		t.Run(library, func(t *testing.T) {
			f.Check(t, fixture.ScriptConnector(t, python(t, library), "-B", pythonFile(t, "client.py"), library), false)
		})
	}
}
