package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

// A scenarioSet is a group of conformance scenarios that one process runs. The suite cannot select
// scenarios by prefix, so the results of other scenarios are ignored.
type scenarioSet struct {
	prefix string // of the scenarios' names
	count  int
	args   []string
}

var (
	taskScenarios        = []scenarioSet{{"tasks-", 10, []string{"--suite", "pending"}}}
	modernInputScenarios = []scenarioSet{{"input-required-result-", 14, []string{"--suite", "draft"}}}
	legacyInputScenarios = []scenarioSet{
		legacyScenario("tools-call-sampling"), legacyScenario("tools-call-elicitation"),
		legacyScenario("elicitation-sep1034-defaults"), legacyScenario("elicitation-sep1330-enums"),
	}
)

func legacyScenario(name string) scenarioSet {
	return scenarioSet{name, 1, []string{"--scenario", name, "--spec-version", legacyEra}}
}

// TestConformanceAcrossEras runs the scenarios of server-to-client requests against a server of
// the other era, and the scenarios of tasks against every kind of server. Each request goes to the
// next node.
func TestConformanceAcrossEras(t *testing.T) {
	t.Parallel()
	c := startFakeCluster(t, lateStreams)
	var all sync.WaitGroup
	for mode, sets := range map[fakeserver.Mode][]scenarioSet{
		fakeserver.Legacy: slices.Concat(taskScenarios, modernInputScenarios),
		fakeserver.Modern: slices.Concat(taskScenarios, legacyInputScenarios),
		fakeserver.Plain:  taskScenarios,
	} {
		expected, err := os.ReadFile(filepath.Join("testdata", "conformance", "fake-"+string(mode)+".yml"))
		if err != nil {
			t.Fatal(err)
		}
		for _, set := range sets {
			url := startBalancer(t, c.token, c.mcp()...).URL + pathsOf(mode)[0].path
			all.Go(func() { t.Run(string(mode)+"/"+set.prefix, func(t *testing.T) { set.run(t, url, string(expected)) }) })
		}
	}
	all.Wait()
}

// TestConformanceOfTheFakeServer runs the same scenarios without the gateway, each against a server
// of the scenario's era.
func TestConformanceOfTheFakeServer(t *testing.T) {
	needProtocolProof(t)
	for _, mode := range fakeserver.Modes {
		_, url := startFake(t, mode)
		sets := legacyInputScenarios
		if mode == fakeserver.Modern {
			sets = slices.Concat(taskScenarios, modernInputScenarios)
		}
		for _, set := range sets {
			t.Run(string(mode)+"/"+set.prefix, func(t *testing.T) { set.run(t, url, "") })
		}
	}
}

var (
	expectedCheck   = regexp.MustCompile(`(?m)^  - (\S+)$`)
	resultDirectory = regexp.MustCompile(`^server-(.+)-\d{4}-\d\d-\d\dT`)
)

// run checks that the failures and warnings are exactly the SCENARIO:CHECK entries in expected.
func (set scenarioSet) run(t *testing.T, url, expected string) {
	dir := t.TempDir()
	suite := peerFile(t, "node_modules", "conformance-0.2", "dist", "index.js")
	output, _ := node(t, t.TempDir(), nil, append([]string{suite, "server", "--url", url, "-o", dir}, set.args...)...)
	files, _ := filepath.Glob(filepath.Join(dir, "server-"+set.prefix+"*", "checks.json"))
	if len(files) != set.count {
		t.Fatalf("the suite ran %d scenarios, want %d:\n%s", len(files), set.count, lastLines(output, 40))
	}
	failed := map[string]bool{} // by expected failure
	for _, m := range expectedCheck.FindAllStringSubmatch(expected, -1) {
		if strings.HasPrefix(m[1], set.prefix) {
			failed[m[1]] = false
		}
	}
	counts := map[string]int{}
	for _, file := range files {
		var checks []struct{ ID, Status, ErrorMessage string }
		if text, err := os.ReadFile(file); err != nil || json.Unmarshal(text, &checks) != nil {
			t.Fatalf("cannot read the checks in %s: %v", file, err)
		}
		for _, check := range checks {
			counts[check.Status]++
			if check.Status != "FAILURE" && check.Status != "WARNING" {
				continue
			}
			name := resultDirectory.FindStringSubmatch(filepath.Base(filepath.Dir(file)))[1] + ":" + check.ID
			if _, ok := failed[name]; !ok {
				t.Errorf("%s: %s: %s", name, check.Status, check.ErrorMessage)
			}
			failed[name] = true
		}
	}
	for name, ok := range failed {
		if !ok {
			t.Errorf("%s did not fail: remove it from the expected failures", name)
		}
	}
	t.Logf("%d scenarios, checks: %v", len(files), counts)
}
