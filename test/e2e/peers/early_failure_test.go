package peers

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// TestTypeScriptClientsNeedNoEarlyHeaders justifies the late event stream for Node.js clients.
func TestTypeScriptClientsNeedNoEarlyHeaders(t *testing.T) {
	t.Parallel()
	f := fixture.StartEarlyFailure(t)
	for _, sdk := range []string{"1", "legacy", "auto"} {
		t.Run(sdk, func(t *testing.T) {
			f.Check(t, fixture.ScriptConnector(t, nodejs.Binary(t), nodejs.PeerFile(t, "calls.mjs"), sdk), true)
		})
	}
}
