package cluster

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestRevokedLeaderCannotRejoin(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := clustertest.Start(t, 3)
		i := c.Leader()
		gone, other := c.Nodes[i], c.Nodes[(i+1)%3]
		revoke := "cluster remove " + gone.ID + " --revoke --addr "
		c.Says(0, revoke+other.Admin+" --dry-run", "would remove")
		c.Says(6, revoke+gone.Admin, "cannot revoke itself")
		c.Says(0, revoke+gone.Admin+","+other.Admin, "removed "+gone.ID+" and revoked", "without confirmation")
		c.Says(3, revoke+other.Admin, "add --yes")
		c.Says(0, revoke+other.Admin+" --yes", "which is not a member")
		c.Says(0, "audit ls --action members.remove -o json --addr "+other.Admin, "certificates_revoked")

		clustertest.Eventually(t, "the node learns of its removal", func() bool { return strings.Contains(gone.Output.String(), "was removed") })
		gone.Kill()
		c.Wipe(i)
		c.Launch(gone)
		clustertest.Eventually(t, "the empty node is rejected", func() bool { return strings.Contains(gone.Output.String(), "was revoked") })
	})
}
