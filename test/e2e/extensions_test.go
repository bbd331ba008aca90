package e2e

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

func TestSkillsAreListedAndReviewed(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, 1)
	c.Must("upstreams", "add", "books", fakes.StartSkillServer(t, "pdf"))
	const wrapped = "gw://books/skill://pdf/SKILL.md"
	fixture.AwaitInList(c, mcp.SkillsList, "skill://books/pdf/SKILL.md")
	if got := goclient.RequestWithApps(c, 0, mcp.ResourcesRead, wrapped); !strings.Contains(got, "Fills in forms") {
		t.Errorf("reading %s: %s", wrapped, got)
	}
	if out, talk, _ := c.Run("tools", "review"); !strings.Contains(out, "skill://books/pdf/SKILL.md") || !strings.Contains(out, "sha256:") {
		t.Errorf("tools review:\n%s%s", out, talk)
	}
	c.Must("tools", "approve", "books", "skill://pdf/SKILL.md", "--yes")
}
