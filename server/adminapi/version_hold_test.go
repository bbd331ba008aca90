package adminapi

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
)

func TestWaitingChangesDescribeTheHighestVersion(t *testing.T) {
	canRise := fsm.MaxVersion > fsm.MinVersion
	hasChanges := len(waitingChanges) > 0
	if nextVersion != fsm.MaxVersion || hasChanges != canRise {
		t.Errorf("this binary serves versions %d to %d: update nextVersion and waitingChanges", fsm.MinVersion, fsm.MaxVersion)
	}
}

func TestOnlyAHoldBelowTheHighestVersionListsWhatWaits(t *testing.T) {
	original := waitingChanges
	t.Cleanup(func() { waitingChanges = original })
	waitingChanges = []string{"a fix"}

	for version, want := range map[uint32][]string{nextVersion - 1: {"a fix"}, nextVersion: nil} {
		s := ClusterStatus{Version: version}
		s.AddVersionHold(0)
		if !slices.Equal(s.VersionHold.Waiting, want) {
			t.Errorf("a hold at version %d lists %q, want %q", version, s.VersionHold.Waiting, want)
		}
	}
}
