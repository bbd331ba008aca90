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

func TestTheWarningDoesNotDependOnWording(t *testing.T) {
	const warning = "the tool may have run; " + CheckEffect
	failure := func(kind fault.Kind, hint string) *fault.Error {
		return fault.New(kind, "failed").WithHint("%s", hint).WithDetail("upstream", "crm")
	}
	for want, err := range map[string]*fault.Error{
		"the proxy may have a limit; " + warning: failure(fault.Timeout, "the proxy may have a limit"),
		"it possibly ran":                        failure(fault.OutcomeUnknown, "it possibly ran").WithReason(fault.ReasonMayHaveRun),
		warning:                                  failure(fault.Overloaded, "repeat the call soon"),
		"fix the key; " + warning:                failure(fault.Unreachable, "wait; fix the key").WithDetail(mcp.DetailAdvice, "fix the key"),
	} {
		if got := fault.As(Written.Error(err)).Hint; got != want {
			t.Errorf("the hint %q became %q, want %q", err.Hint, got, want)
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
