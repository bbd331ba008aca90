package cluster

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/fixture"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestTasksSurviveANodeFailure(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		fixture.TaskLoad{Tasks: 36, Work: 6 * time.Second, Ramp: time.Second, KillEvery: 4 * time.Second, Kills: 1}.Run(t)
	})
}
