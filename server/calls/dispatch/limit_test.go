package dispatch

import (
	"context"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

func TestOnlyWhatAnUpstreamNeverHadIsGivenBack(t *testing.T) {
	for _, c := range []struct {
		err  error
		back bool
	}{
		{fault.New(fault.Overloaded, "no place in the pool"), true},
		{fault.New(fault.Unreachable, "no way there"), true},
		{fault.New(fault.OutcomeUnknown, "it broke"), false},
		{fault.New(fault.Timeout, "too late"), false},
		{context.Canceled, false},
		{nil, false},
	} {
		if got := upstream.NeverHad(c.err); got != c.back {
			t.Errorf("%v: given back %t, want %t", c.err, got, c.back)
		}
	}
}
