package receipt

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestNoErrorOfAStartedCallInvitesARetry(t *testing.T) {
	for kind := fault.Kind(1); kind.Known(); kind++ {
		for _, p := range []Progress{Written, WrittenOnce, Continued} {
			err := fault.New(kind, "busy").WithHint("the request did not run; try again in 1 s").WithDetail("upstream", "crm").After(time.Second)
			got := p.Error(p.Error(err))
			e := mcp.FromFault(got, "")
			if fault.Of(got).Retryable() || err.Kind != kind {
				t.Errorf("%v became %v, and the original is %v", kind, fault.Of(got), err.Kind)
			}
			if fault.Of(got).Exit() == 9 && (strings.Count(e.Message, "may have") != 1 || strings.Contains(e.Message, "try again") || strings.Contains(e.Message, "did not run")) {
				t.Errorf("%v: %s", kind, e.Message)
			}
		}
	}
}

func TestOnlyAnOrdinaryFirstRequestIsRetryableAfterHTTP429(t *testing.T) {
	err := fault.New(fault.Overloaded, "busy").WithDetail(mcp.DetailUpstreamStatus, "429")
	for p, want := range map[Progress]bool{Written: true, WrittenOnce: false, Continued: false} {
		if got := fault.Of(p.Error(err)).Retryable(); got != want {
			t.Errorf("progress %d: retryable is %v", p, got)
		}
	}
}
