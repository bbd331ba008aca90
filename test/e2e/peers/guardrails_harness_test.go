package peers

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// forOfficialClients runs f in parallel for the Go and TypeScript clients of both eras.
func forOfficialClients(t *testing.T, f func(*testing.T, goclient.Connector)) {
	for _, era := range []string{goclient.LegacyEra, goclient.ModernEra} {
		t.Run("go-"+era, func(t *testing.T) {
			t.Parallel()
			f(t, goclient.SDKConnector(era))
		})
	}
	for _, sdk := range sdks {
		t.Run("typescript-"+sdk, func(t *testing.T) {
			t.Parallel()
			f(t, fixture.ScriptConnector(t, nodejs.Binary(t), nodejs.PeerFile(t, "calls.mjs"), sdk))
		})
	}
}
