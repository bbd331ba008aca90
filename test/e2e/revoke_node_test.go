package e2e

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
)

func TestRevokedLeaderCannotRejoin(t *testing.T) {
	t.Parallel()
	c := StartCluster(t, 3)
	for i := range c.nodes {
		eventually(t, "the version allows a revocation", func() bool { return c.Status(i).ClusterVersion >= fsm.RevokedNodesSince })
	}
	i := c.Leader()
	gone, other := c.nodes[i], c.nodes[(i+1)%3]
	revoke := "cluster remove " + gone.id + " --revoke --addr "
	c.says(0, revoke+other.admin+" --dry-run", "would remove")
	c.says(6, revoke+gone.admin, "cannot revoke itself")
	c.says(0, revoke+gone.admin+","+other.admin, "removed "+gone.id+" and revoked")
	c.says(3, revoke+other.admin, "add --yes")
	c.says(0, revoke+other.admin+" --yes", "which is not a member")
	c.says(0, "audit ls --action members.remove -o json --addr "+other.admin, "certificates_revoked")

	eventually(t, "the node learns of its removal", func() bool { return strings.Contains(gone.output.String(), "was removed") })
	gone.Kill()
	c.Wipe(i)
	c.launch(gone)
	eventually(t, "the empty node is rejected", func() bool { return strings.Contains(gone.output.String(), "was revoked") })
}
