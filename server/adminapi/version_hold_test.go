package adminapi

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
)

func TestOnlyAHoldBelowTheHighestVersionListsWhatWaits(t *testing.T) {
	for version, want := range map[uint32]bool{fsm.MaxVersion - 1: true, fsm.MaxVersion: false} {
		s := ClusterStatus{Version: version}
		if s.AddVersionHold(0); len(s.VersionHold.Waiting) > 0 != want {
			t.Errorf("a hold at version %d lists %q: update nextVersion and waitingChanges", version, s.VersionHold.Waiting)
		}
	}
}
