package services

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/observe"
)

const (
	manyTools = 105 // more than get their own series
	slowCall  = 250 * time.Millisecond

	rateInterval = 6 // seconds; Prometheus scrapes every second
)

// serveTools is an MCP server whose tools fail, err and slow do what their names state.
func serveTools(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	method, _ := mcp.Text(mcp.Field(body, "method"))
	tool, _ := mcp.Text(mcp.Field(body, "params", "name"))
	result := `{"content":[]}`
	switch {
	case r.Method != http.MethodPost:
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	case mcp.Field(body, "id") == nil:
		w.WriteHeader(http.StatusAccepted)
		return
	case method == mcp.Discover:
		result = `{"resultType":"complete","supportedVersions":["` + goclient.ModernEra + `"],"capabilities":{"tools":{}}}`
	case method == mcp.ToolsList:
		names := strings.Fields("good fail err slow limited")
		for n := range manyTools {
			names = append(names, fmt.Sprint("t", n))
		}
		result = `{"tools":[{"name":"` + strings.Join(names, `","inputSchema":{"type":"object"}},{"name":"`) + `","inputSchema":{"type":"object"}}]}`
	case tool == "fail":
		w.WriteHeader(http.StatusInternalServerError)
		return
	case tool == "err":
		result = string(mcp.ToolError("no customer"))
	case tool == "slow":
		<-time.After(slowCall)
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, mcp.Field(body, "id"), result)
}

// A figure is what a panel must show for the known traffic.
type figure struct {
	server    string // selected in the dashboard; "" selects all
	label     string // a label value that selects lines of the plot, which are added; "" selects all
	low, high float64
	rate      bool // compare the area under the plot, which is a number of events; otherwise its maximum
}

func events(server, label string, n float64) figure {
	return figure{server, label, 0.7 * n, 1.4 * n, true}
}
func exactly(n float64) figure         { return figure{low: n, high: n} }
func between(low, high float64) figure { return figure{low: low, high: high} }

// figures has the expected values of each panel. Prometheus extrapolates rates, so their totals are not exact.
var figures = map[string][]figure{
	"Problems": {between(1, 4)}, "Nodes down": {exactly(0)}, "Nodes not ready": {exactly(0)}, "Upstreams down": {exactly(0)},
	"Upstreams with errors": {{server: "crm", low: 1, high: 1}, {server: "late"}},

	"Messages by method":                  {events("", "tools/call", 30+12+10+11+manyTools+20+9), events("", "initialize", 7)},
	"Messages by result":                  {events("", "lost", 30), events("", "tool_error", 12)},
	"Messages by transport and direction": {events("", "in", 30+12+10+11+manyTools+20+9+7+8)},
	"Live sessions":                       {exactly(7)},
	"Authentication by method and result": {events("", "none", 8)},
	"Requests denied by access control":   {events("", "", 9)},
	"Requests rejected by rate limits":    {events("", "once", 10)},

	"Tool calls":                      {events("crm", "crm__fail", 30), events("late", "", 20)},
	"Tool call duration, p50":         {{server: "crm", label: "crm__slow", low: 0.2, high: 30}, {server: "late", low: 1e-6, high: 30}},
	"Tool call duration, p99":         {{server: "crm", label: "crm__slow", low: 0.2, high: 30}},
	"Errors reported by tools":        {events("crm", "", 12), events("late", "", 0)},
	"Failed tool calls":               {events("crm", "crm__fail", 30), events("late", "", 0)},
	"Duration of other requests, p99": {{label: "initialize", low: 1e-6, high: 30}},

	"Upstream health (1 = up, 0 = down)":     {{server: "late", low: 1, high: 1}},
	"Upstream response time, p99":            {{server: "crm", low: 0.25, high: 30}},
	"Failed upstream calls":                  {events("crm", "outcome_unknown", 30), events("late", "outcome_unknown", 0)},
	"Pool slots in use":                      {{server: "crm", high: 0.1}},
	"Calls waiting for a pool slot":          {exactly(0)},
	"Tools, prompts and resources to review": {exactly(0)},
}

// independent lists the rows and panels that the traffic does not determine. TestPrometheusAnswersEveryQuestion
// checks that they have data.
var independent = []string{"Replication", "Backup and recovery", "System resources", "Alerts", "Archive lag", "Backup age", "Response cache hits by level"}

// TestPanelsShowKnownTraffic sends each kind of traffic once, as a burst that is the first of its series.
func TestPanelsShowKnownTraffic(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(serveTools))
	t.Cleanup(server.Close)
	c := clustertest.New(t, "prod", 3)
	c.Settings = []string{clustertest.AdminTLS, "access.mode=enforce"}
	run := startProduction(c)
	stranger := run("token create prometheus --role metrics --expires 366d")
	run("upstreams add crm " + server.URL)
	run("upstreams add large " + server.URL)
	run("limits put once --limit 1 --window 24h --on crm__limited")
	p := startPrometheus(c, stranger)
	scrapedFor := func(since time.Time, seconds int) {
		query := fmt.Sprintf("timestamp(mcpraft_uptime_seconds) > %d", since.Unix()+int64(seconds)+1)
		clustertest.Eventually(t, "Prometheus scrapes all nodes again", func() bool { return len(p.query(query)) == len(c.Nodes) })
	}
	scrapedFor(time.Now(), rateInterval+1)

	began := time.Now()
	send := func(n int, path, body string, headers map[string]string) {
		for range n {
			res, err := goclient.Post(c, "http://"+c.Nodes[0].MCP+path, headers, body)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, res.Body)
			res.Body.Close()
		}
	}
	call := func(n int, server, tool string, token ...string) {
		headers := map[string]string{"Mcp-Protocol-Version": goclient.ModernEra, "Mcp-Method": mcp.ToolsCall, "Mcp-Name": tool}
		for _, token := range token {
			headers["Authorization"] = "Bearer " + strings.TrimSpace(token)
		}
		send(n, "/servers/"+server+"/mcp", fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":{},"_meta":{%q:%q,%q:{}}}}`,
			tool, mcp.MetaProtocolVersion, goclient.ModernEra, mcp.MetaClientCapabilities), headers)
	}
	const initialize = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"c","version":"1"}}}`
	call(12, "crm", "err")
	call(10, "crm", "slow")
	call(11, "crm", "limited")
	call(9, "crm", "good", stranger)
	call(8, "crm", "good", "wrong")
	call(30, "crm", "fail")
	for n := range manyTools {
		call(1, "large", fmt.Sprint("t", n))
	}
	run("upstreams add late " + server.URL)
	call(20, "late", "good")
	send(3, "/mcp", initialize, nil)
	run("sessions settings set --backend memory")
	send(4, "/mcp", initialize, nil)
	scrapedFor(time.Now(), rateInterval+1)

	for _, row := range observe.Questions {
		for _, panel := range row.Panels {
			if figures[panel.Title] == nil && !slices.Contains(independent, row.Text) && !slices.Contains(independent, panel.Title) {
				t.Errorf("the panel %q has no expected figure", panel.Title)
			}
			for _, f := range figures[panel.Title] {
				got, found := p.plot(panel, f, began)
				if got < f.low || got > f.high || !found && !f.rate {
					t.Errorf("%s shows %v (has data: %v), want %+v", panel.Title, got, found, f)
				}
			}
		}
	}
}

// plot evaluates a panel from began until now, as Grafana does, and returns the figure that f describes.
func (p *prometheus) plot(panel observe.Panel, f figure, began time.Time) (value float64, found bool) {
	p.t.Helper()
	selection := strings.NewReplacer("$server", cmp.Or(f.server, ".*"), "$__rate_interval_ms", fmt.Sprint(rateInterval*1000), "$__rate_interval", fmt.Sprint(rateInterval, "s"))
	query := url.Values{"query": {variables.Replace(selection.Replace(panel.Expr()))}, "start": {fmt.Sprint(began.Unix())}, "end": {fmt.Sprint(time.Now().Unix())}, "step": {"1"}}
	var data struct {
		Result []struct {
			Metric map[string]string
			Values [][2]json.Number
		}
	}
	p.get("query_range?"+query.Encode(), &data)
	for _, line := range data.Result {
		if f.label != "" && !slices.Contains(slices.Collect(maps.Values(line.Metric)), f.label) {
			continue
		}
		for _, point := range line.Values {
			v, _ := strconv.ParseFloat(string(point[1]), 64)
			if found = true; f.rate {
				value += v
			} else {
				value = math.Max(value, v)
			}
		}
	}
	return value, found
}
