package protocol

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// needProtocolProof skips a slow test unless `make protocol-proof` runs it.
func needProtocolProof(t *testing.T) {
	t.Helper()
	if os.Getenv("PROTOCOL_PROOF") == "" {
		t.Skip("PROTOCOL_PROOF is not set: run make protocol-proof")
	}
}

// TestConformanceOfTheFakeServer runs the same scenarios without the gateway, each against a server
// of the scenario's era.
func TestConformanceOfTheFakeServer(t *testing.T) {
	needProtocolProof(t)
	for _, mode := range fakeserver.Modes {
		_, url := fakes.StartServer(t, mode)
		sets := nodejs.LegacyInputScenarios
		if mode == fakeserver.Modern {
			sets = slices.Concat(nodejs.TaskScenarios, nodejs.ModernInputScenarios)
		}
		for _, set := range sets {
			t.Run(string(mode)+"/"+set.Prefix, func(t *testing.T) { set.Run(t, url, "") })
		}
	}
}

func TestAThousandTasksSurviveNodeFailures(t *testing.T) {
	needProtocolProof(t)
	fixture.TaskLoad{Tasks: 1000, Work: 30 * time.Second, Ramp: 20 * time.Second, KillEvery: 10 * time.Second, Kills: 100}.Run(t)
}
