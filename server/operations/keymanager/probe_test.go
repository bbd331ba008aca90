package keymanager

import (
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestKeysTestRepeatsAfterAResealThatCouldChangeTheResult(t *testing.T) {
	failed := func(err error) adminapi.NodeKeys {
		return adminapi.NodeKeys{Roots: []adminapi.RootKey{{}, {Problem: err.Error(), Recreated: needsReseal(err)}}}
	}
	passed := adminapi.NodeKeys{Roots: []adminapi.RootKey{{}}}
	outdated := failed(fault.New(fault.Forbidden, "cannot decrypt the key ring: %w", seal.ErrOutdated))
	for _, test := range []struct {
		name    string
		node    adminapi.NodeKeys // one of two nodes; the other passes
		reseals int               // one in each of the first rounds
		want    int
	}{
		{"no reseal", passed, 0, 1},
		{"failure without a reseal", outdated, 0, 1},
		{"pass before a reseal", passed, 1, 2},
		{"outdated before a reseal", outdated, 1, 2},
		{"pending before a reseal", failed(errResealPending), 1, 2},
		{"hung key", failed(fault.New(fault.Unavailable, "no response")), 1, 1},
		{"rejected request", failed(fault.New(fault.Forbidden, "denied")), 1, 1},
		{"stopped member", adminapi.NodeKeys{Problem: "connection refused"}, 1, 1},
		{"endless reseals", passed, 100, maxTestRounds},
	} {
		t.Run(test.name, func(t *testing.T) {
			rounds := 0
			repeatAfterReseal(func() []byte { return []byte{byte(min(rounds, test.reseals))} }, func() []adminapi.NodeKeys {
				rounds++
				return []adminapi.NodeKeys{passed, test.node}
			})
			if rounds != test.want {
				t.Errorf("the test ran %d times, want %d", rounds, test.want)
			}
		})
	}
}
