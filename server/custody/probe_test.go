package custody

import (
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestKeysTestRepeatsAfterAResealUnlessAKeyIsDown(t *testing.T) {
	outdated := fault.New(fault.Forbidden, "cannot decrypt the key ring: %w", seal.ErrOutdated)
	hung := fault.New(fault.Unavailable, "the key did not respond in time")
	for _, test := range []struct {
		name    string
		failure error // on one of two nodes
		reseals int   // one in each of the first rounds
		want    int
	}{
		{"no reseal", nil, 0, 1},
		{"failure without a reseal", outdated, 0, 1},
		{"pass before a reseal", nil, 1, 2},
		{"outdated before a reseal", outdated, 1, 2},
		{"pending before a reseal", errResealPending, 1, 2},
		{"hung on one node", hung, 1, 1},
		{"endless reseals", nil, 100, maxTestRounds},
	} {
		t.Run(test.name, func(t *testing.T) {
			failed := adminapi.RootKey{Down: isDown(test.failure)}
			if test.failure != nil {
				failed.Problem = test.failure.Error()
			}
			rounds := 0
			repeatAfterReseal(func() []byte { return []byte{byte(min(rounds, test.reseals))} }, func() []adminapi.NodeKeys {
				rounds++
				return []adminapi.NodeKeys{{Roots: []adminapi.RootKey{{}}}, {Roots: []adminapi.RootKey{{}, failed}}}
			})
			if rounds != test.want {
				t.Errorf("the test ran %d times, want %d", rounds, test.want)
			}
		})
	}
}
