package e2e

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// A leader of this release must write no skills, and list no URI that an older node would reject.
func TestSkillsAppearAfterTheLastNodeIsUpgraded(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Nodes[0].Program = buildRelease(t, secondRelease)
	c.StartAll()
	c.AwaitClusterVersion(2)
	c.Lead(1)
	c.Must("upstreams", "add", "books", fakes.StartSkillServer(t, "pdf"))
	const wrapped = "gw://books/skill://pdf/SKILL.md"
	fixture.AwaitInList(c, mcp.ResourcesList, wrapped)
	c.SameDigest(0, 1, 2)

	c.Nodes[0].Stop()
	c.Nodes[0].Program = ""
	c.Start(0)
	c.Ready(0)
	c.AwaitClusterVersion(fsm.MaxVersion)
	fixture.AwaitInList(c, mcp.SkillsList, "skill://books/pdf/SKILL.md")
	if got := goclient.RequestWithApps(c, 0, mcp.ResourcesRead, wrapped); !strings.Contains(got, "Fills in forms") {
		t.Errorf("reading %s: %s", wrapped, got)
	}
	if out, talk, _ := c.Run("tools", "review"); !strings.Contains(out, "skill://books/pdf/SKILL.md") || !strings.Contains(out, "sha256:") {
		t.Errorf("tools review:\n%s%s", out, talk)
	}
	c.Must("tools", "approve", "books", "skill://pdf/SKILL.md", "--yes")
}
