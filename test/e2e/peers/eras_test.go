package peers

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// TestAnOfficialModernProgramServesClientsOfBothEras has one by the TypeScript SDK.
func TestAnOfficialModernProgramServesClientsOfBothEras(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	command := fmt.Sprintf("{command: %s, args: [%s, %s]}", nodejs.Binary(t), nodejs.PeerFile(t, "only-modern.mjs"), filepath.Join(t.TempDir(), "calls"))
	fixture.CheckBothEras(c, fixture.StartWithCommand(c, command, onNetworkStorage...))
}
