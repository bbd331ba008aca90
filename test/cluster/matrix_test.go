package cluster

import (
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// settle is the time in which a notification must arrive.
const settle = 300 * time.Millisecond

// The tests search whole messages for these names. They are long, because the random characters of an ID or
// an encrypted state sometimes spell a short name.
const aliceName, bobName = "the-user-alice", "the-user-bob"

// A matrixFeature uses a feature, and reports whether it has worked and what the client has seen. key contains
// the user's name, and is unique.
type matrixFeature struct {
	name string
	use  func(c *matrixClient, key string) (works bool, saw string)
}

func containing(text, word string) (bool, string) { return strings.Contains(text, word), text }

var matrixFeatures = []matrixFeature{
	{"read", func(c *matrixClient, key string) (bool, string) {
		c.call("edit", key)
		return containing(c.request(mcp.ResourcesRead, fmt.Sprintf(`{"uri":"%snote://%s"}`, c.uriPrefix, key)), "edited=true")
	}},
	{"subscription", func(c *matrixClient, key string) (bool, string) {
		uri := c.uriPrefix + "note://" + key
		if c.modern { // at two nodes
			c.request(mcp.SubscriptionsListen, `{"notifications":{"toolsListChanged":true}}`)
			c.request(mcp.SubscriptionsListen, fmt.Sprintf(`{"notifications":{"resourceSubscriptions":[%q]}}`, uri))
		} else {
			c.request(mcp.ResourcesSub, fmt.Sprintf(`{"uri":%q}`, uri))
		}
		time.Sleep(settle)
		c.forget() // the gateway can report an update when a subscription begins
		c.call("edit", key)
		time.Sleep(settle)
		return containing(c.find(mcp.ResourceUpdated, uri), uri)
	}},
	{"log", func(c *matrixClient, key string) (bool, string) {
		if !c.modern {
			c.request(mcp.SetLevel, `{"level":"warning"}`)
		}
		c.call("log", key)
		time.Sleep(settle)
		return containing(c.find(mcp.LogMessage, key), key)
	}},
	{"elicitation", func(c *matrixClient, key string) (bool, string) { return containing(c.call("elicit", key), c.user) }},
	{"sampling", func(c *matrixClient, key string) (bool, string) { return containing(c.call("sample", key), c.user) }},
	{"roots", func(c *matrixClient, key string) (bool, string) { return containing(c.call("roots", key), c.user) }},
	{"changed roots", func(c *matrixClient, key string) (bool, string) {
		if c.modern {
			return true, "" // the protocol has no such notification
		}
		c.mu.Lock()
		c.root = "file:///" + key
		c.mu.Unlock()
		c.send(mcp.Notification(mcp.RootsListChanged, nil))
		time.Sleep(settle)
		return containing(c.call("roots", key), key)
	}},
	{"new tool", func(c *matrixClient, key string) (bool, string) {
		key = fmt.Sprint(crc32.ChecksumIEEE([]byte(key))) // all users of a shared server can list the tool
		c.call("enable", key)
		time.Sleep(time.Second + settle) // the catalog lists a server once a second
		if c.find(mcp.ToolsListChanged) == "" && c.prefix == "" {
			return false, "no notification"
		}
		return containing(c.call("extra"+key, key), "enabled=true")
	}},
}

// A matrixCell is one feature in one configuration.
type matrixCell struct {
	server, mode, endpoint string
	modern                 bool
	feature                string
}

func (c matrixCell) sharedProcess() bool { return c.server != "legacy/http" && c.mode == "shared" }

func (c matrixCell) is(features ...string) bool { return slices.Contains(features, c.feature) }

// matrixDifferences are the rows of the table in protocol.md. The error or `upstreams show` names the remedy.
var matrixDifferences = []struct {
	row, remedy string
	applies     func(matrixCell) bool
	leaks       bool // other users receive the messages
}{
	{row: "Input at a shared legacy process", remedy: "--isolation per_session", applies: func(c matrixCell) bool {
		return c.sharedProcess() && c.server != "modern/stdio" && c.is("elicitation", "sampling", "roots", "changed roots")
	}},
	{row: "Logs of a shared process", remedy: "--isolation per_session", leaks: true, applies: func(c matrixCell) bool {
		return c.sharedProcess() && c.is("log")
	}},
	{row: "Logs and roots in a `shared` session", remedy: "--session-mode per_session", leaks: true, applies: func(c matrixCell) bool {
		return c.mode == "shared" && !c.sharedProcess() && c.is("log", "roots", "changed roots")
	}},
	{row: "State in `per_call`", remedy: "--session-mode per_session", applies: func(c matrixCell) bool {
		return c.mode == "per_call" && c.is("read", "subscription", "new tool")
	}},
	{row: "Items that a server adds to one session", remedy: "/servers/NAME/mcp", applies: func(c matrixCell) bool {
		return c.endpoint == "/mcp" && c.mode != "shared" && c.is("new tool")
	}},
	// The command of the matrix passes roots, and its server has the same features in both eras.
	{row: "Roots at a process", remedy: "pass_roots", applies: func(matrixCell) bool { return false }},
	{row: "Modern code in a process", remedy: "--protocol-version 2026-07-28", applies: func(matrixCell) bool { return false }},
}

type matrixResult struct {
	works    bool
	saw      string
	received []string
}

// useFeatures runs each feature in all clients at the same time.
func useFeatures(t *testing.T, run string, clients ...*matrixClient) map[string][]matrixResult {
	for _, c := range clients {
		defer c.connect(t.Context())()
	}
	results := make(map[string][]matrixResult)
	for n, f := range matrixFeatures {
		each := make([]matrixResult, len(clients))
		var all sync.WaitGroup
		for i, c := range clients {
			all.Go(func() { each[i].works, each[i].saw = f.use(c, fmt.Sprintf("%s-%s-%d", c.user, run, n)) })
		}
		all.Wait()
		for i, c := range clients {
			each[i].received = c.forget()
		}
		results[f.name] = each
	}
	return results
}

// A matrixCluster has three nodes, and the users alice and bob.
type matrixCluster struct {
	*clustertest.Cluster
	tokens map[string]string
}

// startMatrixCluster starts a cluster whose command "program" is the server at address.
func startMatrixCluster(t *testing.T, address string) *matrixCluster {
	c := &matrixCluster{clustertest.New(t, "matrix", 3), make(map[string]string)}
	c.WriteCommands(fmt.Sprintf("program: {command: %q, pass_roots: true}\n", address))
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	for _, user := range []string{aliceName, bobName} {
		c.tokens[user] = strings.TrimSpace(c.Must("token", "create", user))
	}
	return c
}

func (c *matrixCluster) add(alias, mode string, target ...string) {
	if mode != "" {
		target = append(target, "--session-mode", mode)
	}
	c.Must(append([]string{"upstreams", "add", alias, "--wait", "1m"}, target...)...)
}

// client returns a client that starts at the given node.
func (c *matrixCluster) client(user, alias, endpoint string, modern bool, node int64) *matrixClient {
	client := &matrixClient{user: user, token: c.tokens[user], modern: modern}
	client.sent.Store(node)
	if endpoint == "/mcp" {
		client.prefix, client.uriPrefix = alias+"__", "gw://"+alias+"/"
	}
	for _, addr := range c.MCPAddrs() {
		client.urls = append(client.urls, "http://"+addr+strings.Replace(endpoint, "NAME", alias, 1))
	}
	return client
}

// Every feature works through the gateway as it does directly, for two concurrent users whose requests go to
// all nodes, unless protocol.md lists the difference.
func TestFeaturesWorkAsInADirectConnection(t *testing.T) {
	for _, name := range []string{"legacy/http", "legacy/stdio", "dual/stdio", "modern/stdio"} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T) { runMatrix(t, name) })
		})
	}
}

func runMatrix(t *testing.T, name string) {
	server := &statefulServer{legacy: name != "modern/stdio", modern: !strings.HasPrefix(name, "legacy")}
	address, web := server.serveProcesses(t), clustertest.NewServer(server)
	t.Cleanup(web.Close)
	modes, target := []string{"", "shared", "per_session"}, []string{"--command", "program"}
	if name == "legacy/http" {
		modes, target = append(modes, "per_principal", "per_call"), []string{web.URL}
	}
	direct := func(modern bool) map[string][]matrixResult { // a client of the server's era stands in for the other
		client := &matrixClient{user: aliceName, modern: server.modern && (modern || !server.legacy), urls: []string{web.URL}}
		if name != "legacy/http" {
			client.process, _ = clustertest.Dial(address)
		}
		return useFeatures(t, "direct", client)
	}
	oracle := map[bool]map[string][]matrixResult{false: direct(false), true: direct(true)}
	c, runs := startMatrixCluster(t, address), 0
	for i, mode := range modes {
		alias := fmt.Sprint("u", i)
		c.add(alias, mode, target...)
		shown := c.Must("upstreams", "show", alias)
		for _, endpoint := range []string{"/mcp", "/servers/NAME/mcp"} {
			for _, modern := range []bool{false, true} {
				runs++
				results := useFeatures(t, fmt.Sprint(runs), c.client(aliceName, alias, endpoint, modern, 0), c.client(bobName, alias, endpoint, modern, 1))
				for _, f := range matrixFeatures {
					if want := oracle[modern][f.name][0]; !want.works {
						t.Fatalf("%s fails directly: %s", f.name, want.saw)
					}
					checkCell(t, matrixCell{name, mode, endpoint, modern, f.name}, results[f.name], alias, shown)
				}
			}
		}
		c.Must("upstreams", "rm", alias, "--yes")
	}
}

// checkCell checks the results of alice and bob. shown is the output of `upstreams show`.
func checkCell(t *testing.T, cell matrixCell, results []matrixResult, alias, shown string) {
	t.Helper()
	remedy, leaks := "", false
	for _, d := range slices.Backward(matrixDifferences) {
		if d.applies(cell) {
			remedy, leaks = strings.Replace(d.remedy, "NAME", alias, 1), d.leaks
		}
	}
	if cell.mode == "shared" && !cell.sharedProcess() && cell.is("log") { // only the GET stream of the upstream's endpoint has all logs
		leaks = !cell.modern && cell.endpoint != "/mcp"
	}
	for i, other := range []string{bobName, aliceName} {
		r := results[i]
		if !r.works && remedy == "" {
			t.Errorf("%+v differs from the direct run: %s", cell, r.saw)
		} else if !r.works && !strings.Contains(r.saw+shown, remedy) {
			t.Errorf("%+v: neither the response nor upstreams show names %s: %s", cell, remedy, r.saw)
		}
		if at := slices.IndexFunc(r.received, func(m string) bool { return strings.Contains(m, other) }); at >= 0 && !leaks {
			t.Errorf("%+v: another user received a message for %s: %s", cell, other, r.received[at])
		}
	}
}

func TestTheManualListsEveryDifference(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/protocol.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Differences from a direct connection\n")
	section, _, _ = strings.Cut(section, "\n## ")
	rows := slices.DeleteFunc(strings.Split(section, "\n"), func(line string) bool { return !strings.HasPrefix(line, "| ") })
	if len(rows) != 2+len(matrixDifferences) {
		t.Fatalf("the table has %d lines, want a header and %d rows", len(rows), len(matrixDifferences))
	}
	for i, d := range matrixDifferences {
		if row := rows[2+i]; !strings.HasPrefix(row, "| "+d.row+" |") || !strings.Contains(row, d.remedy) {
			t.Errorf("want the row %q with %s, got %s", d.row, d.remedy, row)
		}
	}
}

// A log in a session of all users reaches no client of /mcp, whatever the session or the nodes remember.
func TestLogsOfASharedSessionStayPrivate(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		server := &statefulServer{legacy: true}
		web := clustertest.NewServer(server)
		t.Cleanup(web.Close)
		c := startMatrixCluster(t, "127.0.0.1:1")
		c.add("disk", "", web.URL)
		at := func(user string, modern bool, node int) *matrixClient {
			client := c.client(user, "disk", "/mcp", modern, 0)
			client.urls = client.urls[node : node+1]
			t.Cleanup(client.connect(t.Context()))
			return client
		}
		var earlier []*matrixClient
		for node := range 3 { // one of these nodes gets the stream
			earlier = append(earlier, at(aliceName, false, node))
			earlier[node].call("edit", "key")
		}
		c.Must("upstreams", "set", "disk", "--session-mode", "shared")
		time.Sleep(10 * time.Second)
		at(bobName, true, 2).call("log", bobName)
		time.Sleep(settle)
		for _, alice := range earlier {
			if m := alice.find(bobName); m != "" {
				t.Errorf("a session from before the change of mode received %s", m)
			}
		}

		c.Nodes[2].Kill()
		c.Start(2)
		time.Sleep(10 * time.Second)
		alice := at(aliceName, true, 0)
		late := time.AfterFunc(50*time.Millisecond, func() { // during the call
			server.sessions.Range(func(_, s any) bool {
				s.(*serverSession).send(mcp.Notification(mcp.LogMessage, fmt.Appendf(nil, `{"level":"error","data":%q}`, bobName)))
				return true
			})
		})
		defer late.Stop()
		if alice.call("log", aliceName); alice.find(bobName) != "" {
			t.Error("a call received another user's log after the restart of that user's node")
		}
	})
}

// A server can send requests to its client only in the legacy era, which an unshared process therefore retains.
func TestAnUnsharedProcessIsInitialized(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		server := &statefulServer{legacy: true, modern: true}
		c := startMatrixCluster(t, server.serveProcesses(t))
		for _, mode := range []string{"per_principal", "per_session"} {
			alias := strings.TrimPrefix(mode, "per_")
			c.add(alias, mode, "--command", "program")
			client := c.client(aliceName, alias, "/mcp", true, 0)
			end := client.connect(t.Context())
			if saw := client.call("elicit", "key"); !strings.Contains(saw, aliceName) || server.discovers.Load() != 0 {
				t.Errorf("%s: %s, after server/discover was sent %d times", mode, saw, server.discovers.Load())
			}
			end()
		}
	})
}

// Servers of both eras keep the state of a connection only after initialize, and others exit at server/discover.
func TestASharedProcessReceivesInitializeFirst(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		server := &statefulServer{legacy: true, modern: true}
		c := startMatrixCluster(t, server.serveProcesses(t))
		c.add("notes", "shared", "--command", "program")
		client := c.client(aliceName, "notes", "/mcp", true, 0)
		defer client.connect(t.Context())()
		if works, saw := matrixFeatures[0].use(client, "key"); !works || server.discovers.Load() != 0 {
			t.Errorf("%s, after server/discover was sent %d times", saw, server.discovers.Load())
		}
	})
}
