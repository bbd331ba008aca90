package e2e

import (
	"encoding/json"
	"flag"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

var rewrite = flag.Bool("rewrite", false, "record the names of this binary as those of the previous release")

// TestReleasedNamesAreThere checks that each command, flag, configuration key and metric of the previous
// release exists, or has an upgrade step. To record the names of a release, run its binary:
// MCPRAFT_BINARY=FILE go test ./test/e2e -run ReleasedNames -rewrite
func TestReleasedNamesAreThere(t *testing.T) {
	t.Parallel()
	const file = "testdata/names.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Split(strings.TrimSpace(string(text)), "\n")
	c := clustertest.Start(t, 1)
	if out, talk, code := c.Run("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp"); code != 0 { // some metrics are about one
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	fixture.AwaitListed(c, 1)
	// The CPU ratio appears last, because it is computed from two samples.
	clustertest.Eventually(t, "the node reports its CPU use", func() bool {
		return slices.Contains(metricNames(c), "metric mcpraft_system_cpu_ratio")
	})
	names := slices.Concat(commandNames(c, nil), keyNames(c), metricNames(c))
	slices.Sort(names)
	names = slices.Compact(names)
	for _, name := range released {
		_, bare, _ := strings.Cut(name, " ") // without its kind
		if _, found := slices.BinarySearch(names, name); !found && !hasUpgradeStep(t, bare) {
			t.Errorf("%s is gone; restore it, or name `%s` in the upgrade steps of CHANGELOG.md", name, bare)
		}
	}
	if *rewrite && !t.Failed() {
		if err := os.WriteFile(file, []byte(strings.Join(names, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

var (
	helpFlag    = regexp.MustCompile(`^ +(?:-[a-zA-Z], )?(--[a-z0-9-]+)`)
	helpCommand = regexp.MustCompile(`^  ([a-z][a-z0-9-]*) +[A-Z]`)
	helpSection = regexp.MustCompile(`^[A-Za-z].*:$`)
	noCommands  = regexp.MustCompile(`^(Usage|Examples?|Flags|Global Flags|Aliases):$`)
)

// commandNames are those of a command, its flags, and all below it, as its help has them.
func commandNames(c *clustertest.Cluster, path []string) []string {
	c.T.Helper()
	help, talk, code := clustertest.RunCLI(c.T, c.Dir, append(slices.Clone(path), "--help")...)
	if code != 0 {
		c.T.Fatalf("help of %q: exit %d\n%s", path, code, talk)
	}
	if len(path) == 0 { // the first page lists only the common commands
		help, _, _ = clustertest.RunCLI(c.T, c.Dir, "help", "all")
	}
	command := strings.Join(path, " ")
	names := []string{strings.TrimSpace("command " + command)}
	section := "Usage:"
	for line := range strings.Lines(help) {
		line = strings.TrimSuffix(line, "\n")
		if helpSection.MatchString(line) {
			section = line
		}
		if m := helpFlag.FindStringSubmatch(line); m != nil {
			names = append(names, "flag "+strings.TrimSpace(command+" "+m[1]))
		}
		if m := helpCommand.FindStringSubmatch(line); m != nil && !noCommands.MatchString(section) && m[1] != "help" && m[1] != "completion" {
			names = append(names, commandNames(c, append(slices.Clone(path), m[1]))...)
		}
	}
	return names
}

// keyNames are the keys of the configuration, as its schema has them.
func keyNames(c *clustertest.Cluster) (names []string) {
	c.T.Helper()
	type schema struct {
		Properties           map[string]*schema
		AdditionalProperties json.RawMessage // a schema, or false
		Items                *schema
	}
	var walk func(s *schema, path string)
	walk = func(s *schema, path string) {
		for key, below := range s.Properties {
			names = append(names, "key "+path+key)
			walk(below, path+key+".")
		}
		if any := new(schema); json.Unmarshal(s.AdditionalProperties, any) == nil {
			walk(any, path+"*.")
		}
		if s.Items != nil {
			walk(s.Items, path+"[].")
		}
	}
	var all schema
	out, talk, _ := clustertest.RunCLI(c.T, c.Dir, "config", "schema")
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		c.T.Fatalf("%v\n%s%s", err, out, talk)
	}
	walk(&all, "")
	return names
}

// metricNames are the metrics of a node that nobody uses.
func metricNames(c *clustertest.Cluster) (names []string) {
	c.T.Helper()
	r, err := http.NewRequestWithContext(c.T.Context(), http.MethodGet, "http://"+c.Nodes[0].Admin+"/metrics", http.NoBody)
	if err != nil {
		c.T.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+c.Token)
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		c.T.Fatal(err)
	}
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	if err != nil {
		c.T.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (mcpraft_\S+)`).FindAllSubmatch(text, -1) {
		names = append(names, "metric "+string(m[1]))
	}
	return names
}
