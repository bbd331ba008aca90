package e2e

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

var backends = []string{"memory", "node", "replicated"}

// startWithDemo is three nodes with the demo server, in a cluster whose version has backends.
func startWithDemo(t *testing.T) (*clustertest.Cluster, *fakes.Counted) {
	t.Helper()
	c, upstream := clustertest.Start(t, 3), fakes.StartCounted(t)
	c.Must("upstreams", "add", "demo", upstream.URL+"/mcp")
	fixture.AwaitListed(c, 1)
	for i := range c.Nodes {
		c.Ready(i)
		clustertest.Eventually(t, "the cluster's version has risen", func() bool { return c.Status(i).ClusterVersion >= 2 })
	}
	return c, upstream
}

// wishing opens a session at a node for a client that asks for a backend, and gives the one that it is told.
func wishing(t *testing.T, c *clustertest.Cluster, at int, token, wish string) (k *goclient.Caller, got string) {
	t.Helper()
	k = &goclient.Caller{C: c, Alias: "demo", HTTP: &http.Client{Transport: goclient.Direct}, At: at, Headers: map[string]string{"Authorization": "Bearer " + token}}
	said, err := k.Post(t.Context(), "", `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"_meta":{"io.github.mcpraft/sessions":`+wish+
		`},"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"caller","version":"1"}}}`)
	if told := regexp.MustCompile(`"io.github.mcpraft/sessions":"(\w+)"`).FindStringSubmatch(said); err == nil && told != nil {
		return k, told[1]
	}
	return k, fmt.Sprint(said, err)
}

// tryCall is what a call of the session gets at a node: "ok", or what is wrong.
func tryCall(k *goclient.Caller, at int) string {
	k.At = at
	said, err := k.Call(k.C.T.Context(), "", "add", `{"a":20,"b":22}`)
	if err == nil && strings.Contains(said, "42") && !strings.Contains(said, `"error"`) {
		return "ok"
	}
	return fmt.Sprint(err, said)
}

func wantCallAt(k *goclient.Caller, at int, want string) {
	k.C.T.Helper()
	if got := tryCall(k, at); got != want && (want == "ok" || !strings.Contains(got, want)) {
		k.C.T.Errorf("session %s at node %d: %s, want %s", shownID(k), at, got, want)
	}
}

// shownID is the session as lists show it.
func shownID(k *goclient.Caller) string {
	id, _ := session.RecordID(k.Session)
	return session.Hash(id)[:8]
}

func TestBackendsAreChosenAndAdministeredThroughAnyNode(t *testing.T) {
	t.Parallel()
	c, _ := startWithDemo(t)
	c.Must("sessions", "settings", "set", "--backend", "node")
	c.Must("sessions", "settings", "set", "--ttl", "1h")
	durable := c.Must("token", "create", "durable", "--sessions", "replicated")
	for i := range c.Nodes { // each has the settings when it has the token, which is younger
		clustertest.Eventually(t, "the token is known", func() bool { _, got := wishing(t, c, i, durable, `"replicated"`); return got == "replicated" })
	}
	for wish, want := range map[string]string{`"replicated"`: "node", `"memory"`: "memory", `"ets"`: `must be \"memory\"`, `7`: "status 400"} {
		if _, got := wishing(t, c, 0, c.Token, wish); !strings.Contains(got, want) {
			t.Errorf("a client that asks for %s gets %s, want %s", wish, got, want)
		}
	}
	if _, talk, code := c.Run("token", "create", "odd", "--sessions", "dets"); code != 2 || !strings.Contains(talk, "memory, node, replicated") {
		t.Errorf("a backend that does not exist: %d, %s", code, talk)
	}

	// The command line speaks to the first node, and the sessions are the third's.
	for _, backend := range backends {
		k, _ := wishing(t, c, 2, durable, strconv.Quote(backend))
		wantCallAt(k, 0, "ok")
		wantCallAt(k, 1, "ok")
		if listed := c.Must("sessions", "ls"); !regexp.MustCompile(`(?m)^` + shownID(k) + ` .* ` + backend + `(@n3)?$`).MatchString(listed) {
			t.Errorf("%s is not listed as %s:\n%s", shownID(k), backend, listed)
		}
		if shown := c.Must("sessions", "show", k.Session); !strings.Contains(shown, backend) {
			t.Errorf("sessions show:\n%s", shown)
		}
		for _, step := range [][2]string{{"suspend", "suspended by an administrator"}, {"resume", "ok"}, {"kill", "status 404"}} {
			clustertest.Eventually(t, "it is active", func() bool { return !strings.Contains(c.Must("sessions", "show", shownID(k)), "initializing") })
			c.Must("sessions", step[0], shownID(k))
			clustertest.Eventually(t, step[0]+" is noticed", func() bool { return strings.Contains(tryCall(k, 1), step[1]) })
		}
	}

	inMemory, _ := wishing(t, c, 2, durable, `"memory"`)
	onDisk, _ := wishing(t, c, 2, durable, `"node"`)
	var page adminapi.SessionPage
	c.RunJSON(&page, "sessions", "ls")
	var paged []adminapi.Session
	for after, more := "", true; more; more = after != "" {
		part, _, err := c.Client(len(paged)%3).Sessions(t.Context(), &adminapi.SessionsRequest{After: after, Limit: 2})
		if err != nil {
			t.Fatal(err)
		}
		paged, after = append(paged, part.Items...), part.Next
	}
	paged = slices.DeleteFunc(paged, func(s adminapi.Session) bool { return s.State == "dead" })
	if !slices.EqualFunc(paged, page.Items, func(a, b adminapi.Session) bool { return a.ID == b.ID }) {
		t.Errorf("page by page, each of another node: %d sessions; at once: %d", len(paged), len(page.Items))
	}
	if status, want := c.Must("status"), fmt.Sprint(len(page.Items), " live"); !strings.Contains(status, want) {
		t.Errorf("want %s:\n%s", want, status)
	}

	c.Nodes[2].KillNow()
	wantCallAt(inMemory, 0, "status 404")
	wantCallAt(onDisk, 0, "status 503")
	c.Leader()
	if out, talk, code := c.Run("sessions", "ls"); code != 0 || strings.Contains(out, shownID(onDisk)) || !strings.Contains(talk, "no response from n3") {
		t.Errorf("the list without n3: %d\n%s%s", code, out, talk)
	}
	if _, talk, code := c.Run("sessions", "kill", "--timeout", "3s", shownID(onDisk)); code == 0 || !strings.Contains(talk, "did not respond: n3") {
		t.Errorf("ending a session of n3: %d\n%s", code, talk)
	}
	c.Start(2)
	c.Ready(2)
	clustertest.Eventually(t, "the session on the disk goes on", func() bool { return tryCall(onDisk, 1) == "ok" })
	wantCallAt(inMemory, 1, "status 404")

	c.Nodes[2].Stop()
	folder := filepath.Join(c.Nodes[2].DataDir(), "sessions")
	if err := os.WriteFile(filepath.Join(folder, "CURRENT"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Start(2)
	c.Ready(2)
	wantCallAt(onDisk, 2, "status 404")
	clustertest.Eventually(t, "an alarm", func() bool {
		return strings.Contains(strings.Join(c.Status(2).Alarms, "\n"), "remove "+folder+".damaged")
	})

	onDisk, _ = wishing(t, c, 2, durable, `"node"`)
	wantCallAt(onDisk, 2, "ok")
	c.Nodes[2].Stop()
	wantCallAt(onDisk, 0, "status 503")
	c.Must("cluster", "remove", "n3", "--yes")
	clustertest.Eventually(t, "the session of a node that was removed is gone", func() bool { return strings.Contains(tryCall(onDisk, 0), "status 404") })
}

// A stayer is a client of the official SDK that calls again and again, and opens another session only after a
// 404, or when the SDK has given its own up.
type stayer struct {
	answered, sessions, waited atomic.Int64
	longest                    atomic.Int64 // from a call that failed to the next answer, in ms
}

func (s *stayer) run(ctx context.Context, name, url, token string, pause time.Duration) {
	client := mcp.NewClient(&mcp.Implementation{Name: name, Version: "1"}, nil)
	tick := time.NewTicker(pause)
	defer tick.Stop()
	var failing time.Time // since; zero: the last call was answered
	for n := 0; ctx.Err() == nil; {
		transport := &mcp.StreamableClientTransport{Endpoint: url, MaxRetries: 10, HTTPClient: goclient.BearerClient(token)}
		open, err := client.Connect(ctx, transport, &mcp.ClientSessionOptions{ProtocolVersion: goclient.LegacyEra})
		if err != nil {
			<-tick.C
			continue
		}
		s.sessions.Add(1)
		for ; ctx.Err() == nil; <-tick.C {
			n++
			began := time.Now()
			limited, cancel := context.WithTimeout(ctx, stepLimit)
			result, err := goclient.UnwrappedResult(open.CallTool(limited, &mcp.CallToolParams{Name: "count", Arguments: map[string]any{"key": fmt.Sprint(name, "-", n)}}))
			cancel()
			if err == nil && !result.IsError {
				if s.answered.Add(1); !failing.IsZero() {
					s.longest.Store(max(s.longest.Load(), time.Since(failing).Milliseconds()))
				}
				failing = time.Time{}
				continue
			}
			failing = cmp.Or(failing, began)
			if text := fmt.Sprint(err); strings.Contains(strings.ToLower(text), "not found") || strings.Contains(text, "connection closed") {
				break
			} else if strings.Contains(text, "Service Unavailable") || strings.Contains(text, "the only node that stores this session") {
				s.waited.Add(1)
			}
		}
		_ = open.Close()
	}
}

// TestBackendsKeepTheirPromisesUnderKills kills each node in turn under clients of the official Go SDK, each request
// of which goes to the next node: BACKEND_CLIENTS of each backend.
func TestBackendsKeepTheirPromisesUnderKills(t *testing.T) {
	t.Parallel()
	each, _ := strconv.Atoi(cmp.Or(os.Getenv("BACKEND_CLIENTS"), "12"))
	c, upstream := startWithDemo(t)
	url := fakes.StartBalancer(t, "", c.MCPAddrs()...).URL + "/servers/demo/mcp"
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer func() { stop(); running.Wait() }()
	clients := make(map[string][]*stayer)
	const perToken = 32 // below a principal's limit of sessions
	tokens := make(map[string][]string)
	for _, backend := range backends {
		for i := 0; i < each; i += perToken {
			tokens[backend] = append(tokens[backend], c.Must("token", "create", fmt.Sprint(backend, "-", i), "--sessions", backend))
		}
	}
	for _, backend := range backends {
		for i := range each {
			name, token, s := fmt.Sprint(backend, "-", i), tokens[backend][i/perToken], new(stayer)
			clients[backend] = append(clients[backend], s)
			running.Go(func() {
				s.run(ctx, name, url, token, max(100*time.Millisecond, time.Duration(each)*8*time.Millisecond))
			})
		}
	}
	sum := func(backend string, of func(*stayer) *atomic.Int64) (n int64) {
		for _, s := range clients[backend] {
			n += of(s).Load()
		}
		return n
	}
	sessions := func(s *stayer) *atomic.Int64 { return &s.sessions }
	waited := func(s *stayer) *atomic.Int64 { return &s.waited }
	allWork := func(when string, of ...string) {
		before := make(map[*stayer]int64)
		for _, backend := range of {
			for _, s := range clients[backend] {
				before[s] = s.answered.Load()
			}
		}
		t.Log("waiting until all work", when)
		for _, backend := range of {
			clustertest.Eventually(t, "all clients of "+backend+" work "+when, func() bool {
				return !slices.ContainsFunc(clients[backend], func(s *stayer) bool { return s.answered.Load() < before[s]+2 })
			})
		}
	}
	allWork("at first", backends...)
	for i, n := range c.Nodes {
		has, before := 0, sum("node", waited)
		page, _, err := c.Client().Sessions(t.Context(), &adminapi.SessionsRequest{State: "active", Limit: 1000})
		for _, s := range page.Items {
			if s.Backend == "node" && s.OwnerNode == n.ID {
				has++
			}
		}
		n.Kill()
		allWork("without "+n.ID, "memory", "replicated")
		if err == nil && has > 0 {
			clustertest.Eventually(t, "clients of node are told to wait", func() bool { return sum("node", waited) > before })
		}
		c.Start(i)
		c.Ready(i)
		allWork("with "+n.ID+" again", backends...)
	}
	for _, backend := range backends {
		longest := slices.MaxFunc(clients[backend], func(a, b *stayer) int { return cmp.Compare(a.longest.Load(), b.longest.Load()) }).longest.Load()
		opened := sum(backend, sessions)
		t.Logf("%s: %d clients, %d sessions, told to wait %d times, at most %d ms from a failure to an answer", backend, each, opened, sum(backend, waited), longest)
		if kept := opened == int64(each); kept == (backend == "memory") {
			clustertest.Violation(t, "%d clients of %s have opened %d sessions", each, backend, opened)
		}
	}
	upstream.CheckOnceEach(t)
}

func TestSessionsOnADiskAreEncryptedWithIt(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 1)
	c.Must("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp")
	c.Must("sessions", "settings", "set", "--backend", "node")
	k := newCaller(t, c, "demo", 0)
	k.HTTP = &http.Client{Transport: goclient.Direct}
	readable := func() bool {
		id, _ := session.RecordID(k.Session)
		files, _ := filepath.Glob(filepath.Join(c.Nodes[0].DataDir(), "sessions*", "*", "*"))
		return slices.ContainsFunc(files, func(name string) bool {
			text, _ := os.ReadFile(name) // one that has gone meanwhile has nothing
			return bytes.Contains(text, []byte(id))
		})
	}
	if !readable() {
		t.Fatal("the session is not found on a plain disk")
	}
	if err := os.CopyFS(filepath.Join(c.Nodes[0].DataDir(), "sessions.damaged"), os.DirFS(filepath.Join(c.Nodes[0].DataDir(), "sessions"))); err != nil {
		t.Fatal(err)
	}
	c.Settings = []string{fixture.Encrypt}
	c.StopAndStart(0)
	before := encryptedFor(c, 1)
	c.Must("keys", "rotate")
	fixture.AwaitKeys(c, "the node has one data key, a new one", func(_ adminapi.Keys, k adminapi.NodeKeys) bool {
		return len(k.DataKeys) == 1 && k.DataKeys[0].ID != before.Nodes[0].DataKeys[0].ID
	})
	if readable() {
		t.Error("the session can be read on an encrypted disk")
	}
	c.Restart(0)
	c.Ready(0)
	wantCallAt(k, 0, "ok")
}
