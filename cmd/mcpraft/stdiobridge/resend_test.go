package stdiobridge

import (
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// rejectedCall returns the response to a call that gets the given status and body, and fails if it is sent twice.
func rejectedCall(t *testing.T, status int, body []byte) string {
	n := newNode(t, "s", func(w http.ResponseWriter, _ *http.Request, m *mcp.Message) bool {
		if m == nil || m.Method() != mcp.ToolsCall {
			return false
		}
		w.WriteHeader(status)
		_, _ = w.Write(body)
		return true
	})
	c := start(t, n)
	c.open()
	_, _ = c.in.Write([]byte(call + "\n"))
	response, _ := c.out.ReadString('\n')
	if sent := strings.Count(n.asked(), mcp.ToolsCall); sent != 1 {
		t.Errorf("HTTP %d: the call was sent %d times", status, sent)
	}
	return response
}

func TestCallHasAnUnknownOutcomeAfterAProxysError(t *testing.T) {
	for _, status := range []int{404, 500, 502, 503, 504} {
		if got := rejectedCall(t, status, []byte("no backend")); !strings.Contains(got, `"retryable":false`) || !strings.Contains(got, "may have been executed") {
			t.Errorf("HTTP %d: got %s", status, got)
		}
	}
}

func TestCallToADisabledUpstreamIsNotRetried(t *testing.T) {
	disabled := fault.New(fault.Unavailable, "crm is disabled").WithDetail("state", "disabled")
	if got := rejectedCall(t, 503, mcp.Failed("", mcp.FromFault(disabled, "")).Bytes()); !strings.Contains(got, "crm is disabled") {
		t.Errorf("got %s", got)
	}
}
