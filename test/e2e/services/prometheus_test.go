package services

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/observe"
)

// TestPrometheusAnswersEveryQuestion sets Prometheus up as docs/samples has it, for three nodes
// under load, and kills the leader: each panel of the dashboard has data, each rule works, and
// the metrics that they are about exist.
func TestPrometheusAnswersEveryQuestion(t *testing.T) {
	t.Parallel()
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(broken.Close)
	c := clustertest.New(t, "prod", 3)
	c.Settings = []string{
		clustertest.AdminTLS, "access.mode=enforce", "pitr.wal_archive.flush=1s", "telemetry.otlp.endpoint=" + broken.URL,
		"backup.destination.type=local", "backup.destination.path=" + filepath.Join(c.Dir, "archive"),
	}
	run := startProduction(c)
	printed := run("token create prometheus --role metrics --expires 366d")
	p, metrics := startPrometheus(c, printed), strings.TrimSpace(printed)
	run("upstreams add demo " + fakes.StartCounted(t).URL + "/mcp")
	run("upstreams add broken " + broken.URL + "/mcp")
	run("limits put few --limit 1 --window 1m --on demo__echo")
	run("upstreams cache demo --lists --ttl 1s")
	succeeds(c, "backup verify --level drill")
	callInAllWays(c, metrics)
	var led struct{ Node string }
	if err := json.Unmarshal([]byte(run("cluster leader show -o json")), &led); err != nil {
		t.Fatal(err)
	}
	c.Nodes[c.Index(led.Node)].Kill()

	clustertest.Eventually(t, "alerts about the node and the server", func() bool {
		return len(p.query(`ALERTS{alertname=~"McpraftNodeDown|McpraftUpstreamDown"} or ALERTS{alertname="McpraftProblem",kind="upstream_down",level="fail"}`)) == 3
	})
	var missing []string
	t.Cleanup(func() {
		if len(missing) > 0 {
			t.Logf("missing to the end:\n%s", strings.Join(missing, "\n"))
		}
	})
	clustertest.Eventually(t, "there is all that panels and rules ask for", func() bool {
		missing = slices.Concat(p.emptyPanels(), p.brokenRules())
		return len(missing) == 0
	})
	checkMetrics(c, c.Nodes[(c.Index(led.Node)+1)%3], metrics)
}

// startProduction starts the nodes, and returns a function that runs the CLI in a context for all of them.
func startProduction(c *clustertest.Cluster) (run func(line string) string) {
	for i := range c.Nodes {
		c.Start(i)
	}
	run = func(line string) string {
		c.T.Helper()
		out, talk, code := clustertest.RunCLI(c.T, c.Dir, strings.Fields(line)...)
		if code != 0 {
			c.T.Fatalf("mcpraft %s = %d\n%s%s", line, code, out, talk)
		}
		return out
	}
	run(fmt.Sprintf("context add prod --addr %s,%s,%s --token-file token --ca-file ca.crt", c.Nodes[0].Admin, c.Nodes[1].Admin, c.Nodes[2].Admin))
	succeeds(c, "status --exit-code")
	return run
}

func succeeds(c *clustertest.Cluster, line string) {
	c.T.Helper()
	clustertest.Eventually(c.T, "mcpraft "+line+" succeeds", func() bool {
		_, _, code := clustertest.RunCLI(c.T, c.Dir, strings.Fields(line)...)
		return code == 0
	})
}

// checkMetrics has Prometheus's own tool read what a node tells.
func checkMetrics(c *clustertest.Cluster, n *clustertest.Node, token string) {
	c.T.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.CA.Pair().Cert)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	defer transport.CloseIdleConnections()
	r, err := http.NewRequestWithContext(c.T.Context(), http.MethodGet, "https://"+n.Admin+"/metrics", http.NoBody)
	if err != nil {
		c.T.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	answer, err := transport.RoundTrip(r)
	if err != nil {
		c.T.Fatal(err)
	}
	defer answer.Body.Close()
	check := exec.CommandContext(c.T.Context(), "promtool", "check", "metrics")
	check.Stdin = answer.Body
	if said, err := check.CombinedOutput(); err != nil || len(said) > 0 {
		c.T.Errorf("promtool check metrics: %v\n%s", err, said)
	}
}

// callInAllWays calls tools at all nodes until the test ends: well, wrongly, too often, at a server
// that does not work, and with the token of somebody who may not.
func callInAllWays(c *clustertest.Cluster, stranger string) {
	calls := []struct{ server, method, name, arguments string }{
		{"demo", "tools/call", "add", `{"a":1,"b":2}`},
		{"demo", "tools/call", "add", `{"a":1e308,"b":1e308}`}, // more than a sum can be
		{"demo", "tools/call", "none", `{}`},
		{"demo", "tools/call", "echo", `{}`}, // few of these are let through
		{"broken", "tools/call", "any", `{}`},
		{"demo", "tools/list", "", `{}`},
	}
	var all sync.WaitGroup
	for _, node := range c.Nodes {
		all.Go(func() {
			tick := time.NewTicker(20 * time.Millisecond)
			defer tick.Stop()
			for n := 0; c.T.Context().Err() == nil; n++ {
				call := calls[n%len(calls)]
				headers := map[string]string{"Mcp-Protocol-Version": "2026-07-28", "Mcp-Method": call.method, "Mcp-Name": call.name}
				if n%10 == 0 {
					headers["Authorization"] = "Bearer " + stranger
				}
				answer, err := goclient.Post(c, "http://"+node.MCP+"/servers/"+call.server+"/mcp", headers, fmt.Sprintf(
					`{"jsonrpc":"2.0","id":1,"method":%q,"params":{"name":%q,"arguments":%s,"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`,
					call.method, call.name, call.arguments))
				if err == nil { // else it is the node that was killed
					answer.Body.Close()
				}
				<-tick.C
			}
		})
	}
	c.T.Cleanup(all.Wait)
}

// A prometheus is one that scrapes the nodes.
type prometheus struct {
	t    *testing.T
	addr string
}

// startPrometheus runs Prometheus with the files of docs/samples. What stands there for machines and
// folders is replaced, and it looks every second.
func startPrometheus(c *clustertest.Cluster, token string) *prometheus {
	c.T.Helper()
	path, err := exec.LookPath("prometheus")
	if err != nil {
		c.T.Fatal("there is no prometheus: install it, or run `make tools` as root where there is apt")
	}
	for name, sample := range map[string]string{"prometheus.yml": "prometheus.yml", "mcpraft-alerts.yaml": "alerts.yaml"} {
		text := clustertest.ReadRepoFile(c.T, "docs/samples/"+sample)
		c.WriteFile("prometheus/"+name, strings.NewReplacer("/etc/prometheus", filepath.Join(c.Dir, "prometheus"), "15s", "1s",
			"node-1:7441", c.Nodes[0].Admin, "node-2:7441", c.Nodes[1].Admin, "node-3:7441", c.Nodes[2].Admin).Replace(text))
	}
	c.WriteFile("prometheus/mcpraft.token", token)
	c.WriteFile("prometheus/mcpraft-ca.crt", string(c.CA.Pair().Cert))
	p := &prometheus{t: c.T, addr: clustertest.FreeAddrs(c.T, 1)[0]}
	procs.StartProgram(c.T, "prometheus", c.Dir, path, "--config.file=prometheus/prometheus.yml", "--storage.tsdb.path=prometheus/data", "--web.listen-address="+p.addr)
	clustertest.Eventually(c.T, "Prometheus reads all nodes", func() bool { return len(p.query(`up{job="mcpraft"} == 1`)) == len(c.Nodes) })
	return p
}

// get reads the data of an answer; false: there was none.
func (p *prometheus) get(path string, into any) bool {
	p.t.Helper()
	answer, err := http.Get("http://" + p.addr + "/api/v1/" + path)
	if err != nil {
		return false // it is starting
	}
	defer answer.Body.Close()
	var a struct {
		Data  json.RawMessage
		Error string
	}
	if err := json.NewDecoder(answer.Body).Decode(&a); err != nil {
		return false
	}
	if a.Error != "" {
		p.t.Fatalf("%s: %s", path, a.Error)
	}
	if err := json.Unmarshal(a.Data, into); err != nil {
		p.t.Fatalf("%s: %v in %s", path, err, a.Data)
	}
	return true
}

func (p *prometheus) query(expr string) []json.RawMessage {
	p.t.Helper()
	var data struct{ Result []json.RawMessage }
	p.get("query?query="+url.QueryEscape(expr), &data)
	return data.Result
}

// variables says what those of Grafana stand for.
var variables = strings.NewReplacer("$cluster", "prod", "$node", ".*", "$server", ".*", "$__rate_interval_ms", "20000", "$__rate_interval", "20s")

func (p *prometheus) emptyPanels() (list []string) {
	p.t.Helper()
	for _, q := range observe.Questions {
		for _, panel := range q.Panels {
			if expr := variables.Replace(panel.Expr()); len(p.query(expr)) == 0 {
				list = append(list, fmt.Sprintf("%s %s: %s", q.Text, panel.Title, expr))
			}
		}
	}
	return list
}

// rare is a metric that begins with the first alarm.
const rare = "mcpraft_raft_alarm"

var metricName = regexp.MustCompile(`\bmcp(?:raft|_server)_\w+`)

// brokenRules are those that Prometheus cannot evaluate, and metrics in them that do not exist.
func (p *prometheus) brokenRules() (list []string) {
	p.t.Helper()
	var names []string
	var rules struct {
		Groups []struct {
			Rules []struct{ Name, Query, Health, LastError string }
		}
	}
	if !p.get("label/__name__/values", &names) || !p.get("rules", &rules) || len(rules.Groups) == 0 {
		return []string{"the rules"}
	}
	for _, r := range rules.Groups[0].Rules {
		if r.Health != "ok" {
			list = append(list, r.Name+" is "+r.Health+" "+r.LastError)
		}
		for _, name := range metricName.FindAllString(r.Query, -1) {
			if !slices.Contains(names, name) && name != rare {
				list = append(list, r.Name+" is about "+name)
			}
		}
	}
	return list
}
