package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A callKind is a way to call that is counted in one way.
type callKind struct {
	name  string
	times int
	send  func(c *clustertest.Cluster, n int, legacy string) (*http.Response, error) // n: of the node; legacy: a session

	messages, errors, toolErrors uint64            // of one
	seconds                      map[string]uint64 // that the histogram has of one, by method, tool and kind of error
}

// callKinds are 10,000 messages in all.
func callKinds() []callKind {
	call := func(tool string) string {
		return `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"` + tool + `","arguments":{}}}`
	}
	old := func(texts ...string) func(*clustertest.Cluster, int, string) (*http.Response, error) {
		return func(c *clustertest.Cluster, n int, session string) (*http.Response, error) {
			text := texts[0]
			if len(texts) > 1 {
				text = "[" + strings.Join(texts, ",") + "]"
			}
			return goclient.Post(c, "http://"+c.Nodes[n].MCP+"/mcp", map[string]string{"Mcp-Session-Id": session, "Mcp-Protocol-Version": "2025-03-26"}, text)
		}
	}
	modern := func(path, tool string) func(*clustertest.Cluster, int, string) (*http.Response, error) {
		text := strings.Replace(call(tool), `"arguments":{}`, `"arguments":{},"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}`, 1)
		return func(c *clustertest.Cluster, n int, _ string) (*http.Response, error) {
			return goclient.Post(c, "http://"+c.Nodes[n].MCP+path, map[string]string{"Mcp-Protocol-Version": "2026-07-28", "Mcp-Method": "tools/call", "Mcp-Name": tool}, text)
		}
	}
	one := func(method, tool, err string) map[string]uint64 {
		return map[string]uint64{method + " " + tool + " " + err: 1}
	}
	good, bad, ping := call("web__good"), call("web__bad"), `{"jsonrpc":"2.0","id":1,"method":"ping"}`
	const told = `{"jsonrpc":"2.0","method":"notifications/roots/list_changed"}`
	return []callKind{
		{"a good one", 2400, old(good), 1, 0, 0, one("tools/call", "web__good", "")},
		{"a good one of the modern era", 1500, modern("/mcp", "web__good"), 1, 0, 0, one("tools/call", "web__good", "")},
		{"a tool that fails", 600, old(bad), 1, 0, 1, one("tools/call", "web__bad", "tool_error")},
		{"a tool that fails, in the modern era", 300, modern("/mcp", "web__bad"), 1, 0, 1, one("tools/call", "web__bad", "tool_error")},
		{"an unknown tool", 300, old(call("web__none")), 1, 1, 0, one("tools/call", "", "-32602")},
		{"an unknown tool of the modern era", 300, modern("/mcp", "web__none"), 1, 1, 0, one("tools/call", "", "-32602")},
		{"an unknown tool that the server is asked for", 300, modern("/servers/web/mcp", "none"), 1, 1, 0, one("tools/call", "web___other", "-32602")},
		{"a ping", 300, old(ping), 1, 0, 0, one("ping", "", "")},
		{"a notification", 600, old(told), 1, 0, 0, nil},
		{"a foreign token", 150, func(c *clustertest.Cluster, n int, _ string) (*http.Response, error) {
			return goclient.Post(c, "http://"+c.Nodes[n].MCP+"/mcp", map[string]string{"Authorization": "Bearer nobody's"}, good)
		}, 1, 1, 0, nil},
		{"no JSON", 150, old(`{"jsonrpc":`), 1, 1, 0, nil},
		{"a batch", 310, old(good, good, good, good, bad, call("web__none"), ping, told, good, good), 10, 1, 1, map[string]uint64{
			"tools/call web__good ": 6, "tools/call web__bad tool_error": 1, "tools/call  -32602": 1, "ping  ": 1,
		}},
	}
}

// TestEveryMessageIsCountedOnce sends 10,000 messages of known kinds to three nodes, and some by way of mcpraft
// stdio: all views of the cluster have exactly these.
func TestEveryMessageIsCountedOnce(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 3)
	if out, talk, code := c.Run("upstreams", "add", "web", fakes.StartInstant(t)); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	fixture.AwaitListed(c, 1)
	legacy := openSession(c)
	messages, errors, toolErrors, seconds := messageCount(c), uint64(0), uint64(0), operationCounts(c) // what it took until here
	began := time.Now()
	var all sync.WaitGroup
	work := make(chan func())
	for range 8 {
		all.Go(func() {
			for f := range work {
				f()
			}
		})
	}
	for _, k := range callKinds() {
		for i := range k.times {
			work <- func() {
				answer, err := k.send(c, i%3, legacy)
				if err != nil {
					t.Errorf("%s: %v", k.name, err)
					return
				}
				_, _ = io.Copy(io.Discard, answer.Body)
				answer.Body.Close()
			}
		}
		n := uint64(k.times)
		messages, errors, toolErrors = messages+n*k.messages, errors+n*k.errors, toolErrors+n*k.toolErrors
		for series, each := range k.seconds {
			seconds[series] += n * each
		}
	}
	close(work)
	all.Wait()
	want := adminapi.AppSample{Messages: adminapi.MessageCount{Total: messages}, Errors: errors, ToolErrors: toolErrors}
	awaitMetrics(c, want, seconds)
	var top adminapi.Numbers
	c.RunJSON(&top, "top", "--once")
	if took := time.Since(began); took > 50*time.Second {
		t.Logf("after %v the first calls are no longer of the last minute", took)
	} else if got, want := fmt.Sprint(top.Tools[0].Name, " ", top.Tools[0].Calls, ", ", len(top.Users), " user"), fmt.Sprint("web__good ", seconds["tools/call web__good "], ", 1 user"); got != want {
		t.Errorf("the busiest of all nodes are %s, want %s", got, want)
	}
	for _, n := range c.Nodes {
		if strings.Contains(n.Output.String(), "level=ERROR") {
			t.Errorf("%s takes mistakes of clients for its own", n.ID)
		}
	}

	const said = 200
	sayByStdio(c, said, `{"jsonrpc":"2.0","id":%d,"method":"tools/call","params":{"name":"web__said","arguments":{}}}`)
	if got := operationCounts(c)["tools/call web__said "]; got != said {
		t.Errorf("%d calls by mcpraft stdio are counted, want %d", got, said)
	}
	want.Messages.Total = messageCount(c)
	awaitMetrics(c, want, nil)
}

// awaitMetrics waits until the numbers of the cluster are as wanted, and checks that all views have the same.
// seconds is what the histogram has; nil: it is not asked.
func awaitMetrics(c *clustertest.Cluster, want adminapi.AppSample, seconds map[string]uint64) {
	c.T.Helper()
	count := func(s adminapi.AppSample) string {
		return fmt.Sprintf("%d messages, %d errors, %d of tools", s.Messages.Total, s.Errors, s.ToolErrors)
	}
	views := func(all adminapi.Numbers) string { // what the nodes have, and the cluster together: that waits for all
		var s adminapi.AppSample
		for _, n := range all.Nodes {
			if len(n.Samples) > 0 {
				last := n.Samples[len(n.Samples)-1].App
				s.Messages.Total, s.Errors, s.ToolErrors = s.Messages.Total+last.Messages.Total, s.Errors+last.Errors, s.ToolErrors+last.ToolErrors
			}
		}
		if n := len(all.Cluster); n > 0 && count(all.Cluster[n-1]) == count(s) {
			return count(s)
		}
		return "two views differ: " + count(s)
	}
	got := ""
	defer func() {
		if got != count(want) {
			c.T.Logf("%s, want %s", got, count(want))
		}
	}()
	clustertest.Eventually(c.T, "the numbers have "+count(want), func() bool {
		all, _, err := c.Client(0).Numbers(c.T.Context(), &adminapi.NumbersRequest{})
		got = views(all)
		return err == nil && got == count(want)
	})
	var top adminapi.Numbers
	c.RunJSON(&top, "top", "--once")
	if shown := views(top); shown != got {
		c.T.Errorf("top has %s, want %s", shown, got)
	}
	if n := messageCount(c); n != want.Messages.Total {
		c.T.Errorf("mcpraft_mcp_messages_total is %d, want %d", n, want.Messages.Total)
	}
	if now := operationCounts(c); seconds != nil && !maps.Equal(now, seconds) {
		c.T.Errorf("the histogram has\n%v, want\n%v", now, seconds)
	}
}

// openSession opens one of the newest revision with batches.
func openSession(c *clustertest.Cluster) string {
	c.T.Helper()
	answer, err := goclient.Post(c, "http://"+c.Nodes[0].MCP+"/mcp", nil, `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-03-26","capabilities":{},"clientInfo":{"name":"counts","version":"1"}}}`)
	if err != nil {
		c.T.Fatal(err)
	}
	if text := goclient.ReadBody(c.T, answer); answer.StatusCode != http.StatusOK {
		c.T.Fatalf("initialize: %s\n%s", answer.Status, text)
	}
	return answer.Header.Get("Mcp-Session-Id")
}

// sayByStdio sends n messages to mcpraft stdio, each with its id, and waits for the answers.
func sayByStdio(c *clustertest.Cluster, n int, message string) {
	c.T.Helper()
	cmd := clusterCommand(c, "stdio")
	cmd.Stderr = c.T.Output()
	in, err := cmd.StdinPipe()
	if err != nil {
		c.T.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		c.T.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		c.T.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	answered := func(id int) {
		c.T.Helper()
		for lines.Scan() {
			var m struct {
				ID     int
				Result json.RawMessage
			}
			if json.Unmarshal(lines.Bytes(), &m) == nil && m.ID == id && m.Result != nil {
				return
			}
		}
		c.T.Fatalf("message %d has no answer: %v", id, lines.Err())
	}
	fmt.Fprintln(in, `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"counts","version":"1"}}}`)
	answered(0)
	fmt.Fprintln(in, `{"jsonrpc":"2.0","method":"notifications/initialized"}`)
	for id := 1; id <= n; id++ {
		fmt.Fprintf(in, message+"\n", id)
		answered(id)
	}
	in.Close()
	if err := cmd.Wait(); err != nil {
		c.T.Errorf("mcpraft stdio: %v", err)
	}
}

// operationCounts are the counts of mcp_server_operation_duration_seconds on all nodes, by method, tool and error.
func operationCounts(c *clustertest.Cluster) map[string]uint64 {
	c.T.Helper()
	counts := make(map[string]uint64)
	for _, m := range metricSeries(c, "mcp_server_operation_duration_seconds_count") {
		counts[m.labels["mcp_method_name"]+" "+m.labels["gen_ai_tool_name"]+" "+m.labels["error_type"]] += m.value
	}
	return counts
}

// messageCount are all that nodes have taken.
func messageCount(c *clustertest.Cluster) uint64 {
	c.T.Helper()
	sum := uint64(0)
	for _, m := range metricSeries(c, "mcpraft_mcp_messages_total") {
		sum += m.value
	}
	return sum
}

// A counted is a series of a metric.
type counted struct {
	labels map[string]string
	value  uint64
}

var label = regexp.MustCompile(`(\w+)="([^"]*)"`)

// metricSeries are the series of a metric that counts, on all nodes.
func metricSeries(c *clustertest.Cluster, name string) (all []counted) {
	c.T.Helper()
	for _, n := range c.Nodes {
		r, err := http.NewRequestWithContext(c.T.Context(), http.MethodGet, "http://"+n.Admin+"/metrics", http.NoBody)
		if err != nil {
			c.T.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+c.Token)
		answer, err := goclient.Direct.RoundTrip(r)
		if err != nil {
			c.T.Fatal(err)
		}
		for line := range strings.Lines(goclient.ReadBody(c.T, answer)) {
			labels, value, ok := strings.Cut(strings.TrimSpace(line), "} ")
			if !ok || !strings.HasPrefix(labels, name+"{") {
				continue
			}
			number, err := strconv.ParseFloat(value, 64)
			if err != nil {
				c.T.Fatalf("%s: %v", line, err)
			}
			m := counted{make(map[string]string), uint64(number)}
			for _, l := range label.FindAllStringSubmatch(labels, -1) {
				m.labels[l[1]] = l[2]
			}
			all = append(all, m)
		}
	}
	return all
}

// TestEveryNodeReturnsTheCommitLatencyOfTheLeader covers the path from Raft to the peer protocol.
func TestEveryNodeReturnsTheCommitLatencyOfTheLeader(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.StartAll()
	for i := range c.Nodes {
		clustertest.Eventually(t, "a sample has a commit latency", func() bool {
			c.Must("limits", "put", "any", "--limit", fmt.Sprint(time.Now().UnixMilli()%1000+1), "--window", "1m")
			all, _, _ := c.Client(i).Numbers(t.Context(), &adminapi.NumbersRequest{})
			for _, n := range all.Nodes {
				for _, s := range n.Samples {
					if r := s.Raft; r.CommitP50 != nil && r.CommitP99 != nil {
						return *r.CommitP50 > 0 && *r.CommitP99 >= *r.CommitP50
					}
				}
			}
			return false
		})
	}
}
