package router

import (
	"context"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A verdict is a fixed result of authentication.
type verdict struct {
	caller exchange.Caller
	err    error
}

func (v verdict) Authenticate(context.Context) (exchange.Caller, error) { return v.caller, v.err }

func (v verdict) Check(context.Context, exchange.Caller) (exchange.Caller, error) {
	return v.caller, v.err
}

func TestCutoffsEndAStartedCall(t *testing.T) {
	r := &Router{host: quietHost{}}
	invalid, rejected := verdict{err: fault.New(fault.Unauthenticated, "invalid token")}, verdict{caller: exchange.Caller{Delegated: true}}
	for name, c := range map[string]struct {
		admission, cutoffs verdict
		ends               bool
	}{
		"expired":              {invalid, verdict{}, false},
		"expired and revoked":  {invalid, invalid, true},
		"expired and rejected": {invalid, rejected, true},
		"rejected":             {rejected, verdict{}, true},
	} {
		q := &exchange.Request{Admission: c.admission, Caller: exchange.Caller{Expires: time.Unix(1, 0), Cutoffs: c.cutoffs}}
		if _, err := r.readmitted(t.Context(), q, true); isRevocation(err) != c.ends {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
