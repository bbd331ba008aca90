package nodejs

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A ScenarioSet is a group of conformance scenarios that one process runs. The suite cannot select
// scenarios by prefix, so the results of other scenarios are ignored.
type ScenarioSet struct {
	Prefix string // of the scenarios' names
	count  int
	args   []string
}

// Run checks that the failures and warnings are exactly the SCENARIO:CHECK entries in expected.
func (set ScenarioSet) Run(t *testing.T, url, expected string) {
	dir := t.TempDir()
	suite := PeerFile(t, "node_modules", "conformance-0.2", "dist", "index.js")
	output, _ := Run(t, t.TempDir(), nil, append([]string{suite, "server", "--url", url, "-o", dir}, set.args...)...)
	files, _ := filepath.Glob(filepath.Join(dir, "server-"+set.Prefix+"*", "checks.json"))
	if len(files) != set.count {
		t.Fatalf("the suite ran %d scenarios, want %d:\n%s", len(files), set.count, clustertest.LastLines(output, 40))
	}
	failed := map[string]bool{} // by expected failure
	for _, m := range expectedCheck.FindAllStringSubmatch(expected, -1) {
		if strings.HasPrefix(m[1], set.Prefix) {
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

var (
	TaskScenarios        = []ScenarioSet{{"tasks-", 10, []string{"--suite", "pending"}}}
	ModernInputScenarios = []ScenarioSet{{"input-required-result-", 14, []string{"--suite", "draft"}}}
	LegacyInputScenarios = []ScenarioSet{
		legacyScenario("tools-call-sampling"), legacyScenario("tools-call-elicitation"),
		legacyScenario("elicitation-sep1034-defaults"), legacyScenario("elicitation-sep1330-enums"),
	}
)

func legacyScenario(name string) ScenarioSet {
	return ScenarioSet{name, 1, []string{"--scenario", name, "--spec-version", goclient.LegacyEra}}
}

var (
	expectedCheck   = regexp.MustCompile(`(?m)^  - (\S+)$`)
	resultDirectory = regexp.MustCompile(`^server-(.+)-\d{4}-\d\d-\d\dT`)
)
