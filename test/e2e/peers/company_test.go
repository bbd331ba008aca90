package peers

import (
	"bufio"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// probes are calls that tell whether a tool can be used: one of each server.
var probes = map[string]map[string]any{
	"official__get-sum":  {"a": 2, "b": 40},
	"memory__read_graph": {},
}

// A company is three nodes that enforce its rules, an identity provider, and two real
// servers: memory over stdio, and official over HTTP.
type company struct {
	*clustertest.Cluster
	b     *fakes.Balancer
	idp   *fakes.IDP
	tools []string // all, as the aggregate names them
}

func startCompany(t *testing.T, denied string) *company {
	t.Helper()
	f := &company{Cluster: clustertest.New(t, "e2e", 3), idp: fakes.StartIDP(t, denied)}
	f.Separable()
	f.b = fakes.StartBalancer(t, "", f.MCPAddrs()...)
	f.Settings = append(f.idp.Settings(), "access.mode=enforce", "auth.public_url="+f.b.URL)
	writeOfficialCommands(f.Cluster, t.TempDir())
	f.StartAll()
	_, port, _ := net.SplitHostPort(clustertest.FreeAddrs(t, 1)[0])
	f.Must("upstreams", "add", "official", startReference(t, port))
	f.AddCommand("memory")
	fixture.AwaitListed(f.Cluster, 2)
	list, err := goclient.Connect(t, "lister", f.b.URL+"/mcp", f.Token, "2025-11-25").ListTools(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	f.tools = goclient.ToolNames(list)
	return f
}

// An employee has open sessions with official clients of both eras, and what they should have:
// all of a server by its name, or one tool.
type employee struct {
	name       string
	token      string
	has        []string
	go1, go2   *goclient.Session
	typescript *clustertest.Process
}

func (f *company) hire(name, sdk string, groups, has []string) *employee {
	f.T.Helper()
	e := &employee{name: name, has: has, token: f.idp.Sign(f.T, "mcp", name, []string{fakes.DefaultScope}, groups...)}
	url := f.b.URL + "/mcp"
	e.go1 = goclient.Connect(f.T, name, url, e.token, "2025-11-25")
	e.go2 = goclient.Connect(f.T, name, url, e.token, "2026-07-28")
	asked, err := json.Marshal(probes)
	if err != nil {
		f.T.Fatal(err)
	}
	e.typescript = procs.StartProgram(f.T, "client of "+name, f.T.TempDir(), nodejs.Binary(f.T), nodejs.PeerFile(f.T, "rights.mjs"), url, e.token, sdk, string(asked))
	return e
}

// rights are what a client sees and can call.
type rights struct {
	Tools, Calls []string
}

func (r rights) String() string { return fmt.Sprintf("sees %v, calls %v", r.Tools, r.Calls) }

// right is what e should have.
func (f *company) right(e *employee) (r rights) {
	for _, tool := range f.tools {
		server, _, _ := strings.Cut(tool, "__")
		if !slices.Contains(e.has, server) && !slices.Contains(e.has, tool) {
			continue
		}
		r.Tools = append(r.Tools, tool)
		if probes[tool] != nil {
			r.Calls = append(r.Calls, tool)
		}
	}
	return r
}

// everybodyHas waits until all open sessions see and call exactly what they should.
func (f *company) everybodyHas(when string, staff ...*employee) {
	f.T.Helper()
	began := time.Now()
	for _, e := range staff {
		want := f.right(e).String()
		for client, look := range map[string]func() string{
			"go, legacy": func() string { return rightsOf(e.go1, f.T) }, "go, modern": func() string { return rightsOf(e.go2, f.T) }, "TypeScript": e.lastSeen,
		} {
			clustertest.Eventually(f.T, fmt.Sprintf("%s: %s by %s %s; now %s", when, e.name, client, want, look()), func() bool { return look() == want })
		}
	}
	f.T.Logf("%s: everybody has their own after %v", when, time.Since(began).Round(time.Millisecond))
}

func rightsOf(g *goclient.Session, t *testing.T) string {
	t.Helper()
	var r rights
	list, err := g.ListTools(t.Context(), nil)
	if err != nil {
		return err.Error()
	}
	r.Tools = goclient.ToolNames(list)
	for _, tool := range slices.Sorted(maps.Keys(probes)) {
		if _, err := g.Call(t.Context(), tool, probes[tool]); err == nil {
			r.Calls = append(r.Calls, tool)
		}
	}
	slices.SortFunc(r.Calls, strings.Compare)
	return r.String()
}

// lastSeen is what the TypeScript client saw last.
func (e *employee) lastSeen() string {
	var r rights
	line := clustertest.LastLines(e.typescript.Output.String(), 1)
	if err := json.Unmarshal([]byte(line), &r); err != nil || r.Tools == nil {
		return line
	}
	slices.Sort(r.Calls)
	return r.String()
}

// TestOfficialClientsHaveWhatTheirGroupsGive: four people in three groups see and call exactly
// their own, by official clients of both eras. In their open sessions a group is given and
// taken away, and one of them is blocked in the midst of a stream: while all nodes work, while
// one is dead, and while one is cut off.
func TestOfficialClientsHaveWhatTheirGroupsGive(t *testing.T) {
	t.Parallel()
	f := startCompany(t, "")
	f.Must("auth", "grant", "user", "group:corp#sales", "--on", "server/official")
	f.Must("auth", "grant", "user", "group:corp#ops", "--on", "server/memory")
	f.Must("auth", "grant", "user", "group:corp#finance", "--on", "official__get-sum")
	f.Must("auth", "mode", "enforce", "--max-staleness", "4s")
	alice := f.hire("alice", "1", []string{"sales"}, []string{"official"})
	bob := f.hire("bob", "legacy", []string{"ops"}, []string{"memory"})
	carol := f.hire("carol", "auto", []string{"ops", "sales"}, []string{"official", "memory"})
	dave := f.hire("dave", "auto", []string{"finance"}, []string{"official__get-sum"})
	staff := []*employee{alice, bob, carol, dave}
	f.everybodyHas("at first", staff...)
	frank := goclient.Connect(t, "frank", f.b.URL+"/mcp", f.idp.Sign(t, "mcp", "frank", []string{fakes.DefaultScope}), "2025-11-25")
	if said := frank.InitializeResult().Instructions; !strings.Contains(said, "You do not have access to any tools") || !strings.Contains(said, "#frank") || !strings.Contains(said, "claim realm_access.roles") {
		t.Errorf("who is in no group is told %q", said)
	}

	changes := func(when string) {
		t.Helper()
		f.Must("auth", "grant", "user", "group:corp#finance", "--on", "server/memory")
		dave.has = append(dave.has, "memory")
		f.everybodyHas(when+", given", staff...)
		f.Must("auth", "revoke", "user", "group:corp#finance", "--on", "server/memory")
		dave.has = dave.has[:1]
		f.everybodyHas(when+", taken away", staff...)
		f.blockInAStream(when)
	}
	changes("all work")

	const last = 2
	f.Nodes[last].Kill()
	changes("one is dead")
	f.Start(last)
	f.Ready(last)

	f.b.Unwell.Store(&f.Nodes[last].MCP)
	mend := f.Cut(last)
	f.AwaitUnreachable(last)
	changes("one is cut off")
	alone := &goclient.Person{T: t, Alias: "memory", Token: bob.token}
	clustertest.Eventually(t, "the node that is cut off refuses", func() bool {
		return alone.Status(http.MethodPost, f.Nodes[last], "", "", goclient.Ping) == http.StatusServiceUnavailable
	})
	f.Must("auth", "revoke", "user", "group:corp#ops")
	bob.has, carol.has = nil, carol.has[:1]
	mend()
	f.Ready(last)
	f.b.Unwell.Store(nil)
	f.everybodyHas("all are together again", staff...)
}

// blockInAStream blocks somebody who listens to calls at two nodes, with a JWT and with an API
// token that was made for them, and lets them in again.
func (f *company) blockInAStream(when string) {
	f.T.Helper()
	name := "eve-" + strings.ReplaceAll(when, " ", "-")
	api, talk, code := f.Run("token", "create", name, "--for", "corp#eve")
	if code != 0 {
		f.T.Fatalf("token create: %d\n%s", code, talk)
	}
	streams := []*stream{f.listen(f.Nodes[0], f.idp.Sign(f.T, "mcp", "eve", []string{fakes.DefaultScope}, "sales"))}
	clustertest.Eventually(f.T, when+": the token has the groups of its user", func() bool {
		_, _, code := f.Run("auth", "can-i", "tool/official/echo", "--as", "token/"+name)
		return code == 0
	})
	streams = append(streams, f.listen(f.Nodes[1], strings.TrimSpace(api)))
	blocked := time.Now() // before the command, which waits for all nodes
	f.Must("auth", "block", "corp#eve")
	for i, s := range streams {
		at := <-s.ended
		if took := at.Sub(blocked).Round(time.Millisecond); took > longCall/2 { // a second, on a machine that has time
			f.T.Errorf("%s: stream %d of who was blocked went on for %v", when, i, took)
		}
		if answer := goclient.ReadBody(f.T, s.Send(http.MethodPost, f.Nodes[1-i], s.Session, "", goclient.Ping)); !strings.Contains(answer, "you are blocked") {
			f.T.Errorf("%s: who is blocked reads %s", when, answer)
		}
	}
	f.Must("auth", "unblock", "corp#eve")
	for i, s := range streams {
		clustertest.Eventually(f.T, when+": who was blocked is let in again", func() bool {
			return strings.Contains(goclient.ReadBody(f.T, s.Send(http.MethodPost, f.Nodes[i], s.Session, "", goclient.Ping)), `"result"`)
		})
	}
}

// A stream is the answer to a call that takes that long, and tells of its progress.
type stream struct {
	*goclient.Person
	ended chan time.Time
}

const longCall = 30 * time.Second

func (f *company) listen(n *clustertest.Node, token string) *stream {
	f.T.Helper()
	s := &stream{Person: &goclient.Person{T: f.T, Alias: "official", Token: token}, ended: make(chan time.Time, 1)}
	a := s.Send(http.MethodPost, n, "", "", `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"eve","version":"1"}}}`)
	if goclient.ReadBody(f.T, a); a.StatusCode != http.StatusOK {
		f.T.Fatalf("initialize: %d", a.StatusCode)
	}
	s.Session = a.Header.Get("Mcp-Session-Id")
	a = s.Send(http.MethodPost, n, s.Session, "", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"trigger-long-running-operation","arguments":{"duration":30,"steps":300},"_meta":{"progressToken":"p"}}}`)
	f.T.Cleanup(func() { a.Body.Close() })
	lines := bufio.NewScanner(a.Body)
	for heard := 0; heard < 3; {
		if !lines.Scan() {
			f.T.Fatalf("the call ends after %d messages of progress: %d %v", heard, a.StatusCode, lines.Err())
		}
		if strings.Contains(lines.Text(), "notifications/progress") {
			heard++
		}
	}
	go func() { // ends with the stream
		for lines.Scan() {
		}
		s.ended <- time.Now()
	}()
	return s
}

// TestOfficialClientsStepUpOnce: an official client of each era signs in at the identity provider,
// gets more scopes when a tool needs them, and goes on in its session. Where the provider does
// not give them it is asked once, and then told.
func TestOfficialClientsStepUpOnce(t *testing.T) {
	t.Parallel()
	f := startCompany(t, "tools:env")
	for tool, scope := range map[string]string{"echo": "tools:echo", "get-env": "tools:env"} {
		f.Must("auth", "roles", "put", tool, "--on", "official__"+tool)
		f.Must("auth", "grant", tool, "issuer:corp", "--scope", scope)
	}
	for _, sdk := range sdks {
		client := procs.StartProgram(t, "SDK "+sdk, t.TempDir(), nodejs.Binary(t), nodejs.PeerFile(t, "stepup.mjs"), f.b.URL+"/mcp", sdk, "official__echo", "official__get-env")
		wantSteps(t, client, []string{"sign in", "step up", "no loop"})
	}
}
