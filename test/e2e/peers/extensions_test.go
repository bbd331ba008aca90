package peers

import (
	"regexp"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestConformanceOfSkills(t *testing.T) {
	t.Parallel()
	c, _, _ := fixture.StartAggregate(t, map[string]string{"books": fakes.StartSkillServer(t, "pdf"), "taxes": fakes.StartSkillServer(t, "refunds")})
	fixture.AwaitInList(c, mcp.SkillsList, "skill://books/pdf/", "skill://taxes/refunds/")
	front := fakes.StartBalancer(t, c.Token, c.MCPAddrs()...)
	for scenario, want := range map[string]string{
		"enumeration": `Passed: [1-9]\d/\d+, 0 failed, 0 warnings`,
		"manifest":    `Passed: [5-9]/\d+, 0 failed, 0 warnings`,
		// The suite skips these checks, because /mcp does not declare the optional directoryRead.
		"directory": `SKIPPED(?s:.*), 0 failed, 0 warnings`,
	} {
		output, code := nodejs.Run(t, t.TempDir(), nil, nodejs.PeerFile(t, "node_modules", "conformance-0.2", "dist", "index.js"), "server",
			"--url", front.URL+"/mcp", "--scenario", "sep-2640-skills-"+scenario, "-o", t.TempDir())
		if t.Log(scenario, clustertest.LastLines(output, 3)); code != 0 || !regexp.MustCompile(want).MatchString(output) {
			t.Errorf("%s: the suite ends with %d:\n%s", scenario, code, clustertest.LastLines(output, 60))
		}
	}
}

func TestOfficialAppsHostAndViewCallTheirTools(t *testing.T) {
	t.Parallel()
	c, _, url := fixture.StartAggregate(t, map[string]string{"bank": fakes.StartAppServer(t, "bank"), "shop": fakes.StartAppServer(t, "shop")})
	fixture.AwaitInList(c, mcp.ToolsList, `"only_bank"`, `"only_shop"`)
	host := procs.StartProgram(t, "host", t.TempDir(), nodejs.Binary(t), nodejs.PeerFile(t, "apps.mjs"), url, c.Token)
	host.Says(`{"kind":"remove"}`)
	c.Must("upstreams", "rm", "bank")
	wantSteps(t, host, []string{"model", "views", "calls", "conflict", "removed"})
}
