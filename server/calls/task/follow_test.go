package task

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestResultThatIsTooLargeIsRequestedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := make(map[string]int)
		follower := Follower{ID: "u", Modern: true}
		follower.Send = func(_ context.Context, m *mcp.Message, _ func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
			sent[m.Method()]++
			return nil, fault.New(fault.OutcomeUnknown, "exceeds the limit").WithDetail(mcp.DetailTooLarge, "true")
		}
		_, err := follower.Follow(t.Context(), nil)
		if err == nil || !strings.Contains(err.Error(), "exceeds the limit") || sent[mcp.TasksGet] != 1 {
			t.Errorf("Follow sent %v and returned %v", sent, err)
		}
	})
}
