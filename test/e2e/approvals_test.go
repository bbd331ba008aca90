package e2e

import (
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestRestoreCancelsApprovals uses an approval after a backup. Restoring that backup must not allow
// the call again.
func TestRestoreCancelsApprovals(t *testing.T) {
	t.Parallel()
	c := fixture.StartGuarded(t, 1, fixture.ShortHold)
	refund := func() goclient.Outcome {
		return goclient.SDKConnector(goclient.ModernEra)(t, c.Endpoint(0, "modern"), c.Agent)("refund", fixture.KeyOf(t))
	}
	refund().WantToolError(t, "is pending")
	id := fixture.Decide(t, c.Client(), adminapi.DecisionAllow)
	backup := filepath.Join(c.Dir, "state.snapshot")
	c.Must("snapshot", "save", backup)
	refund().WantResult(t, "done")

	c.LoseAll()
	c.Must("snapshot", "restore", backup, "--config", c.Nodes[0].ConfigFile(), "--yes")
	c.StartAll()
	fixture.AwaitListed(c.Cluster, len(fixture.GuardedUpstreams))
	refund().WantToolError(t, "is pending")
	c.WantRuns(t, 1)
	if a, _, err := c.Client().Approval(t.Context(), &adminapi.ApprovalRequest{ID: id}); err != nil || a.State != "canceled" {
		t.Errorf("the approval from the backup is %+v, %v; want it canceled", a, err)
	}
}
