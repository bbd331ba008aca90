package packages

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/officialregistry"
)

// secret is the value of every key and password.
const secret = "planted-Zk3Jx9QpL2mZ8vB4"

// A call is a tool, its arguments and a part of its result.
type call [3]string

// servers has the line of each README, after any flags that the server needs. docs/guides/packages.md lists them.
var servers = []struct {
	alias, line string
	calls       []call
}{
	{"everything", "-- npx -y @modelcontextprotocol/server-everything", []call{{"get-sum", `{"a": 20, "b": 22}`, "42"}}},
	{"memory", "-- npx -y @modelcontextprotocol/server-memory", []call{
		{"create_entities", `{"entities": [{"name": "Ada", "entityType": "person", "observations": []}]}`, "Ada"}, {"read_graph", `{}`, "Ada"},
	}},
	{"files", "-- npx -y @modelcontextprotocol/server-filesystem SHARED", []call{{"read_text_file", `{"path": "SHARED/note.txt"}`, "a note"}}},
	{"thinking", "-- npx -y @modelcontextprotocol/server-sequential-thinking", []call{
		{"sequentialthinking", `{"thought": "first", "nextThoughtNeeded": false, "thoughtNumber": 1, "totalThoughts": 1}`, "thoughtHistoryLength"},
	}},
	{"db", "-- npx -y @modelcontextprotocol/server-postgres DATABASE", []call{{"query", `{"sql": "select 6*7 as n"}`, "42"}}},
	{"browser", "-- npx @playwright/mcp@latest --headless --no-sandbox --executable-path CHROMIUM", []call{
		{"browser_navigate", `{"url": "data:text/html,<title>Local page</title>"}`, "Local page"},
	}},
	{"context7", "-- npx -y @upstash/context7-mcp --api-key " + secret, nil}, // its tools need its own service
	{"time", "-- uvx mcp-server-time", []call{{"get_current_time", `{"timezone": "Asia/Tokyo"}`, "+09:00"}}},
	{"git", "-- uvx mcp-server-git --repository SHARED", []call{{"git_status", `{"repo_path": "SHARED"}`, "note.txt"}}},
	{"fetch", "-- uvx mcp-server-fetch --allow-private-ips", []call{{"fetch", `{"url": "SITE/page"}`, "Hello from the site"}}}, // the site is on loopback
	{"sqlite", "-- uvx --with mcp<2 mcp-server-sqlite --db-path ${HOME}/db.sqlite", []call{
		{"create_table", `{"query": "CREATE TABLE notes (text)"}`, "created"}, {"list_tables", `{}`, "notes"},
	}},
	{"jira", "--env JIRA_URL=SITE --env JIRA_USERNAME=ada@example.com --env JIRA_API_TOKEN=" + secret + " -- uvx mcp-atlassian", []call{
		{"jira_get_issue", `{"issue_key": "OPS-1"}`, "Replace the disk"},
	}},
}

// serveSite serves a page, and a Jira issue for the right token.
func serveSite(w http.ResponseWriter, r *http.Request) {
	switch _, token, _ := r.BasicAuth(); {
	case r.URL.Path == "/page":
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, "<html><body><article><h1>Title</h1><p>Hello from the site</p></article></body></html>")
	case strings.HasSuffix(r.URL.Path, "/issue/OPS-1") && token == secret:
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"id": "1", "key": "OPS-1", "fields": {"summary": "Replace the disk"}}`)
	default:
		http.NotFound(w, r)
	}
}

func TestPublishedServersRunFromTheirREADMEs(t *testing.T) {
	shared, site := t.TempDir(), httptest.NewServer(http.HandlerFunc(serveSite))
	t.Cleanup(site.Close)
	check(t, exec.Command(runtimes(t)+"/bin/git", "init", "-q", shared).Run())
	check(t, os.WriteFile(shared+"/note.txt", []byte("a note"), 0o600))
	chromium, err := exec.LookPath("chromium")
	check(t, err)
	database, err := url.Parse(officialregistry.StartPostgres(t))
	check(t, err)
	database.User = url.UserPassword(database.User.Username(), secret)
	fill := strings.NewReplacer("SHARED", shared, "SITE", site.URL, "DATABASE", database.String(), "CHROMIUM", chromium).Replace

	// The site takes the place of "*", so that the servers reach nothing outside this machine.
	sandbox := fmt.Sprintf("allow_partial: true, network: [%q], write: [%s], read: [%s, /sys/bus/pci, /sys/devices]", site.Listener.Addr(), shared, runtimes(t))
	c := startCluster(t, "npm:@modelcontextprotocol/*,npm:@upstash/context7-mcp,pypi:mcp-server-*,pypi:mcp-atlassian",
		fmt.Sprintf("{%s, ports: [%q]}", sandbox, database.Port()), "")
	for _, s := range servers {
		t.Run(s.alias, func(t *testing.T) {
			c := c.in(t)
			if s.alias == "browser" { // Chromium listens on a Unix socket, which a sandbox with ports denies
				c = startCluster(t, "npm:@playwright/mcp", "{"+sandbox+"}", "")
			}
			began := time.Now()
			c.Lacks(c.Run(0, "upstreams add "+s.alias+" --wait 2m "+fill(s.line)), secret)
			took := time.Since(began)
			u := c.awaitInstalled(s.alias)
			if u.Catalogue == nil || u.Catalogue.Tools == 0 {
				t.Fatalf("it lists no tools:\n%s", c.Run(0, "upstreams logs "+s.alias))
			}
			for _, call := range s.calls {
				c.call(s.alias+"__"+call[0], fill(call[1]), call[2])
			}
			t.Logf("%s: %d tools, added in %s", u.Package, u.Catalogue.Tools, took.Round(time.Second))
		})
	}
	t.Run("upgrade", func(t *testing.T) { testUpgrade(c.in(t)) })
	t.Run("secrets", func(t *testing.T) { testSecrets(c.in(t)) })
}

// awaitInstalled waits until every node has the package of an upstream.
func (c *cluster) awaitInstalled(alias string) adminapi.Upstream {
	c.T.Helper()
	tick, limit := time.NewTicker(time.Second), time.After(10*time.Minute)
	defer tick.Stop()
	for {
		u := c.show(alias)
		if nodes := u.Installation.Nodes; len(nodes) == len(c.nodes) && !slices.ContainsFunc(nodes, func(n adminapi.NodeInstallation) bool { return !n.Installed }) {
			return u
		}
		select {
		case <-tick.C:
		case <-limit:
			c.T.Fatalf("not every node has installed %s: %+v", alias, u.Installation.Nodes)
		}
	}
}

func testUpgrade(c *cluster) {
	const older = "2026.1.26"
	latest := c.show("everything").Package
	c.Run(2, "upstreams upgrade everything --to 1.2.3456", "1.2.3456")
	c.call("everything__get-sum", `{"a": 1, "b": 2}`, "3")
	c.Run(0, "upstreams upgrade everything --to "+older, older+" instead of "+latest)
	c.call("everything__get-sum", `{"a": 2, "b": 2}`, "4")
	c.Run(0, "upstreams upgrade everything", "runs "+latest)
	c.Run(2, "upstreams add broken -- uvx mcp-server-sqlite", "trial")
	c.Run(3, "upstreams show broken")
}

func testSecrets(c *cluster) {
	lock := c.show("everything").Installation.Lock
	for _, value := range []string{"first-" + secret, "second-" + secret} {
		c.Run(0, "upstreams set everything --env SAMPLE="+value)
		c.call("everything__get-env", `{}`, value)
	}
	if now := c.show("everything").Installation.Lock; now != lock {
		c.T.Errorf("a rotation changed the lock file from %s to %s", lock, now)
	}
	c.call("db__query", `{"sql": "select 1+1 as n"}`, "2")
	for _, line := range []string{"export", "audit ls --limit 1000 -o json", "upstreams show db -o json", "upstreams logs db", "credentials ls -o json"} {
		c.Lacks(c.Run(0, line), secret)
	}
	for _, node := range c.nodes {
		c.Lacks(node.Output.String(), secret)
		for _, pid := range tree(node.PID()) {
			line, _ := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "cmdline")) // it may have exited
			c.Lacks(string(line), secret)
		}
	}
}
