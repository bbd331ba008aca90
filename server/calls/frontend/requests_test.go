package frontend

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestBatchWithACancellationPassesAFullNode(t *testing.T) {
	call, cancel := &exchange.Message{Message: mcp.Request("1", mcp.ToolsCall, nil)}, &exchange.Message{Message: mcp.Notification(mcp.Cancelled, nil)}
	for want, batch := range map[effect][]*exchange.Message{controlsWork: {cancel, cancel}, continuesWork: {call, cancel}, startsWork: {call, call}} {
		if got := effectOf(batch); got != want {
			t.Errorf("got the effect %d, want %d", got, want)
		}
	}
}
