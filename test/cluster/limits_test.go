package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A bySecond is an upstream that notes in which second each call has reached it.
type bySecond struct {
	*httptest.Server
	mu  sync.Mutex
	per map[int64]int
}

func startBySecond(t *testing.T) *bySecond {
	t.Helper()
	u := &bySecond{per: make(map[int64]int)}
	u.Server = clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at := time.Now().Unix()
		var m struct {
			ID     json.RawMessage
			Method string
		}
		if json.NewDecoder(io.LimitReader(r.Body, 1<<20)).Decode(&m) != nil || r.Method != http.MethodPost {
			w.WriteHeader(http.StatusMethodNotAllowed)
			return
		}
		result := `{}`
		switch m.Method {
		case "initialize":
			result = `{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"tally","version":"1"}}`
		case "tools/list":
			result = `{"tools":[{"name":"note","inputSchema":{"type":"object"}}]}`
		case "tools/call":
			result = `{"content":[]}`
			u.mu.Lock()
			u.per[at]++
			u.mu.Unlock()
		}
		if m.ID == nil {
			w.WriteHeader(http.StatusAccepted)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, m.ID, result)
	}))
	t.Cleanup(u.Close)
	return u
}

func (u *bySecond) in(second int64) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.per[second]
}

// limitWindows is for how many windows a limit is looked at: LIMIT_WINDOWS, or a few.
func limitWindows(t *testing.T) int {
	text := os.Getenv("LIMIT_WINDOWS")
	if text == "" {
		return 3
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// callers are those who call at once.
const callers = 20

// callTally calls the upstream "tally" at a node, and returns the response's body.
func callTally(c *clustertest.Cluster, client *http.Client, node int) (string, error) {
	const body = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"note","arguments":{},"_meta":{` +
		`"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
	r, err := http.NewRequestWithContext(c.T.Context(), http.MethodPost, "http://"+c.Nodes[node].MCP+"/servers/tally/mcp", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header = http.Header{
		"Authorization": {"Bearer " + c.Token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {"note"},
	}
	answer, err := client.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body) // the node may have been killed
	return goclient.UnwrappedBody(string(text)), nil
}

// offer makes up to perSecond calls at all nodes, three quarters of them at one node, until the test
// ends. A caller whose node has failed moves to the next node.
func offer(c *clustertest.Cluster, perSecond int) *atomic.Int64 {
	offered := new(atomic.Int64)
	ctx := c.T.Context()
	var all sync.WaitGroup
	for node, workers := range []int{15, 4, 1} {
		client := &http.Client{Transport: &http.Transport{DialContext: clustertest.DialContext, MaxIdleConnsPerHost: workers}, Timeout: 10 * time.Second}
		for range workers {
			all.Go(func() {
				tick := time.NewTicker(callers * time.Second / time.Duration(perSecond))
				defer tick.Stop()
				for at := node; ctx.Err() == nil; {
					if _, err := callTally(c, client, at); err != nil {
						at = (at + 1) % 3
						continue
					}
					offered.Add(1)
					select {
					case <-tick.C:
					case <-ctx.Done():
					}
				}
			})
		}
	}
	c.T.Cleanup(all.Wait)
	return offered
}

// TestExactlyTheLimitGetsThrough checks that three nodes admit exactly their shared rate limit when
// callers send up to ten times as many calls. LIMIT_WINDOWS=60 checks more windows, with a limit of
// 1,000 calls per second.
func TestExactlyTheLimitGetsThrough(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		limit := 200 // low enough that callers exceed it while other tests use the CPU
		if os.Getenv("LIMIT_WINDOWS") != "" {
			limit = 1000
		}
		c := clustertest.Start(t, 3)
		upstream := startBySecond(t)
		if out, talk, code := c.Run("upstreams", "add", "tally", upstream.URL+"/mcp"); code != 0 {
			t.Fatal(out, talk)
		}
		if _, _, err := c.Client().PutLimit(t.Context(), &adminapi.PutLimitRequest{Name: "all", Limit: uint64(limit), Window: adminapi.DurationOf(time.Second)}); err != nil {
			t.Fatal(err)
		}
		offered := offer(c, 10*limit)

		// nextWindow is what got through in the window that ends next.
		nextWindow := func() (through int, tried int64) {
			before, second := offered.Load(), time.Now().Unix()
			<-time.After(time.Until(time.Unix(second+1, int64(50*time.Millisecond))))
			return upstream.in(second), offered.Load() - before
		}
		// A window can fall short while connections are being opened, or if the machine stalls. Calls of
		// such a window may reach the upstream in the next one. No other window may exceed the limit.
		windows, room := limitWindows(t), limit
		for exact, short := 0, 0; exact < windows; {
			through, tried := nextWindow()
			t.Logf("%d of %d", through, tried)
			if through > limit+min(room, callers) {
				t.Fatalf("%d calls got through of %d, the limit is %d", through, tried, limit)
			}
			if room = max(0, limit-through); through == limit {
				exact++
			} else if short++; short > 30 {
				t.Fatalf("%d windows did not reach the limit, and %d did", short, exact)
			}
		}

		fewer, killed := 0, 0
		for i := range 2 * windows {
			switch {
			case i%12 == 0:
				killed = c.Leader()
				c.Nodes[killed].KillNow()
			case i%6 == 0:
				killed = (c.Leader() + 1) % 3
				c.Nodes[killed].KillNow()
			case i%6 == 3:
				c.Start(killed)
			}
			through, tried := nextWindow()
			t.Logf("window %d after a node was killed: %d of %d", i%6+1, through, tried)
			// Of a window that is not used up, calls may reach the upstream when it is over.
			if through > limit+min(room, callers) {
				t.Errorf("window %d after a node was killed: %d calls got through, the limit is %d", i%6+1, through, limit)
			}
			room = max(0, limit-through)
			fewer += room
		}
		t.Logf("with nodes killed, %d of %d fewer got through than the limit allows", fewer, 2*windows*limit)
	})
}

// TestAQuotaIsExactAcrossPlannedRestarts stops each node directly after a call, while the node still has a
// lease.
func TestAQuotaIsExactAcrossPlannedRestarts(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T) {
				const quota = 6
				c := clustertest.Start(t, nodes)
				c.MustAll("upstreams add tally "+startBySecond(t).URL+"/mcp", fmt.Sprint("limits put daily --window 24h --failure-mode refuse --limit ", quota))
				client := &http.Client{Transport: &http.Transport{DialContext: clustertest.DialContext, DisableKeepAlives: true}}
				for i := range quota + 1 {
					node, want := (c.Leader()+i%2)%nodes, `"result"`
					if i == quota {
						want = `"reason":"rate_limited"`
					}
					if got, err := callTally(c, client, node); !strings.Contains(got, want) {
						t.Fatalf("call %d of a quota of %d: %s, %v; want %s", i+1, quota, got, err, want)
					}
					c.StopAndStart(node)
				}
			})
		})
	}
}
