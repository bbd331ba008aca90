package peers

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// A cell is one run of the official suite: a version of it, the revision of the
// protocol that it asks for, and an upstream that has it.
type cell struct {
	name     string
	suite    string   // package below node_modules
	upstream string   // alias of the everything-server behind the cluster; "" for the aggregate
	args     []string // what the suite is asked to run
	version  []string // beside the name of a single scenario
}

// cells are those that the everything-server passes when it is asked directly.
// What may fail through the cluster is in testdata/conformance/NAME.yml, each
// line with its reason.
var cells = []cell{
	{"0.1-all", "conformance-0.1", "legacy", []string{"--suite", "all"}, nil},
	{"0.2-2025-11-25", "conformance-0.2", "legacy", []string{"--requirements", "2025-11-25"}, []string{"--spec-version", "2025-11-25"}},
	{"0.2-2026-07-28", "conformance-0.2", "modern", []string{"--requirements", "2026-07-28"}, []string{"--spec-version", "2026-07-28"}},
}

// TestConformance runs every cell through three nodes, each request at the next
// node: no session has a home.
func TestConformance(t *testing.T) {
	c, front := conformanceCluster(t)
	for _, cell := range cells {
		t.Run(cell.name, func(t *testing.T) {
			output, code := cell.judged(t, front.URL)
			t.Log(summary(output))
			if code != 0 {
				t.Errorf("the suite ends with %d; repeat it with -v and --scenario", code)
			}
		})
	}
	for _, n := range c.Nodes {
		select {
		case <-n.Done():
			t.Errorf("node %s ended", n.ID)
		default:
		}
	}
}

// stdioCells are those of the legacy era over a child process of each session. One that
// all share asks no client anything: four scenarios are not for it.
var stdioCells = []cell{
	{"0.1-all-stdio", "conformance-0.1", "each", []string{"--suite", "all"}, nil},
	{"0.2-2025-11-25-stdio", "conformance-0.2", "each", []string{"--requirements", "2025-11-25"}, nil},
}

// TestConformanceOverStdio runs the cells of the legacy era with the everything-server
// as a child process of one of three nodes, each request at the next node.
func TestConformanceOverStdio(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Settings = append(c.Settings, lateStreams)
	c.WriteCommands(fmt.Sprintf("each: {command: %s}\n", nodejs.PeerFile(t, "bin", "everything-server")))
	c.StartAll()
	c.AddCommand("each", "--isolation", "per_session", "--pool-size", "128") // one caller gets half, and the suite leaves sessions open
	fixture.AwaitListed(c, 1)
	front := fakes.StartBalancer(t, c.Token, c.MCPAddrs()...)
	for _, cell := range stdioCells { // no subtests: the nodes live as long as the test that starts them
		output, code := cell.run(t, front.URL)
		t.Log(summary(output))
		if code != 0 {
			t.Errorf("%s: the suite ends with %d; repeat it with -v and --scenario", cell.name, code)
		}
	}
}

// TestConformanceOfTheAggregate runs every cell at the endpoint that joins both
// everything-servers, which have the same names. The suite knows the names of one by
// heart; a proxy says them as they are called at each address. The one of the legacy era
// leaves before the suite of the modern one.
func TestConformanceOfTheAggregate(t *testing.T) {
	c, front := conformanceCluster(t)
	fixture.AwaitListed(c, 2)
	fixture.PutVirtualAll(c, "legacy")
	for _, cell := range cells {
		if cell.upstream == "modern" { // /mcp is of that era while all servers are
			if out, talk, code := c.Run("upstreams", "disable", "legacy"); code != 0 {
				t.Fatalf("disabling: %d\n%s%s", code, out, talk)
			}
			fixture.AwaitListed(c, 1)
		}
		alias := cell.upstream
		cell.upstream = ""
		for _, address := range fakes.Paths {
			output, code := cell.judged(t, fakes.Renaming{Alias: alias, Address: address, Lists: true}.Start(t, front.URL))
			t.Log(address, summary(output))
			if code != 0 {
				t.Errorf("%s at %s: the suite ends with %d; repeat it with -v and --scenario", cell.name, address, code)
			}
		}
	}
}

// TestConformanceWithKills runs each scenario separately. Before each one, it restarts the node that it
// killed last, and kills the next. Each cell has its own cluster, so that the cells can run in parallel.
func TestConformanceWithKills(t *testing.T) {
	t.Parallel()
	for _, cell := range cells {
		t.Run(cell.name, func(t *testing.T) {
			t.Parallel()
			c, front := conformanceCluster(t)
			killed := -1
			for i, scenario := range cell.scenarios(t) { // no subtests: a node lives as long as the test that starts it
				if killed >= 0 {
					c.Start(killed)
					c.Ready(killed)
				}
				killed = i % len(c.Nodes)
				c.Nodes[killed].Kill()
				if output, code := cell.judged(t, front.URL, append(cell.version, "--scenario", scenario)...); code != 0 {
					t.Errorf("%s with node %s killed:\n%s", scenario, c.Nodes[killed].ID, summary(output))
				}
			}
		})
	}
}

// TestConformanceOfTheUpstreamClient lets the suite be the upstream: it judges the
// headers, the retries and the metadata of what server/upstreams/upstream sends.
func TestConformanceOfTheUpstreamClient(t *testing.T) {
	client := filepath.Join(t.TempDir(), "client")
	procs.Build(t, client, "test/e2e/peers/conformanceclient")
	for _, scenario := range []string{"http-standard-headers", "http-custom-headers", "http-invalid-tool-headers", "sse-retry", "request-metadata"} {
		t.Run(scenario, func(t *testing.T) {
			output, code := nodejs.Run(t, t.TempDir(), nil,
				nodejs.PeerFile(t, "node_modules", "conformance-0.2", "dist", "index.js"), "client",
				"--command", client, "--scenario", scenario, "-o", t.TempDir())
			if _, results, ok := strings.Cut(output, "Test Results:"); !ok || code != 0 || !strings.Contains(results, "OVERALL: PASSED") {
				t.Errorf("the suite ends with %d:\n%s", code, clustertest.LastLines(output, 60))
			}
		})
	}
}

// lateStreams makes the results of the suite independent of the machine's speed. The suite applies
// different checks to a JSON response and to a stream, such as the HTTP status of an error.
const lateStreams = "mcp.stream_after=5s"

// conformanceCluster is three nodes with both everything-servers behind them and
// a balancer before them.
func conformanceCluster(t *testing.T) (*clustertest.Cluster, *fakes.Balancer) {
	t.Helper()
	c := clustertest.New(t, "e2e", 3)
	c.Settings = append(c.Settings, lateStreams)
	c.StartAll()
	for alias, stateless := range map[string]bool{"legacy": false, "modern": true} {
		if out, talk, code := c.Run("upstreams", "add", alias, startEverything(t, stateless)); code != 0 {
			t.Fatalf("adding %s: %d\n%s%s", alias, code, out, talk)
		}
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
	return c, fakes.StartBalancer(t, c.Token, c.MCPAddrs()...)
}

// stateless is the one scenario that gives a server little time: 500 ms for the frames of a
// call, and 1.5 s for word of a changed list. That is only recommended, and here it is an
// upstream that is listed again, at most once a second, an entry of the log and its way to
// every node.
const stateless = "server-stateless"

// onlyWarned is how the suite counts a stateless whose recommendations were not met, among
// others and alone.
var onlyWarned = regexp.MustCompile(stateless + `: \d+ passed, 0 failed|Passed: \d+/\d+, 0 failed, \d+ warnings`)

// judged runs a cell. That recommendations of stateless were not met is not held against it.
// If stateless is all that failed it has two more chances, alone: the machine may do other
// things as well.
func (cell cell) judged(t *testing.T, front string, more ...string) (output string, code int) {
	t.Helper()
	output, code = cell.run(t, front, more...)
	_, unexpected, _ := strings.Cut(output, "Unexpected failures (not in baseline)")
	late := slices.Contains(more, stateless) || strings.Count(unexpected, "✗") == 1 && strings.Contains(unexpected, "✗ "+stateless)
	for try := 2; code != 0 && late && try <= 3 && !onlyWarned.MatchString(output); try++ {
		t.Logf("%s failed, try %d", stateless, try)
		output, code = cell.run(t, front, append(slices.Clone(cell.version), "--scenario", stateless)...)
	}
	if late && onlyWarned.MatchString(output) {
		return output, 0
	}
	return output, code
}

func (cell cell) run(t *testing.T, front string, more ...string) (output string, code int) {
	t.Helper()
	expected, err := filepath.Abs(filepath.Join("testdata", "conformance", cell.name+".yml"))
	if err != nil {
		t.Fatal(err)
	}
	args := []string{
		nodejs.PeerFile(t, "node_modules", cell.suite, "dist", "index.js"), "server",
		"--url", front + cell.path(), "--expected-failures", expected, "-o", t.TempDir(),
	}
	if len(more) == 0 {
		more = cell.args
	}
	return nodejs.Run(t, t.TempDir(), nil, append(args, more...)...)
}

// path is the endpoint that the cell is run against.
func (cell cell) path() string {
	if cell.upstream == "" {
		return "/mcp"
	}
	return fmt.Sprintf("/servers/%s/mcp", cell.upstream)
}

var scenarioLine = regexp.MustCompile(`(?m)^=== Running scenario: (\S+) ===$|^[✓✗] ([a-z0-9][\w-]*):`)

// scenarios are those of the cell, in the order in which the suite runs them.
func (cell cell) scenarios(t *testing.T) []string {
	t.Helper()
	direct := startEverything(t, cell.upstream == "modern")
	output, _ := nodejs.Run(t, t.TempDir(), nil, append([]string{
		nodejs.PeerFile(t, "node_modules", cell.suite, "dist", "index.js"), "server", "--url", direct, "-o", t.TempDir(),
	}, cell.args...)...)
	var list []string
	seen := make(map[string]bool)
	for _, m := range scenarioLine.FindAllStringSubmatch(output, -1) {
		if name := strings.TrimSpace(m[1] + m[2]); !seen[name] {
			seen[name] = true
			list = append(list, name)
		}
	}
	if len(list) < 20 {
		t.Fatalf("the suite names %d scenarios:\n%s", len(list), clustertest.LastLines(output, 40))
	}
	return list
}
