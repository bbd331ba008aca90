package e2e

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

func TestALostClusterComesBackAsItWasBeforeAChange(t *testing.T) {
	t.Parallel()
	fixture.CheckRecovery(t, fixture.DirDestination{T: t, Path: filepath.Join(t.TempDir(), "store")}, func(time.Time) []string {
		return []string{"--to-label", "good"}
	})
}
