package guardrail

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A trial holds the state of an Inspection that only shows what would happen.
type trial struct {
	taints []string // assumed in addition to the caller's
	errors []string
}

// Try reports what would happen to a request and its response, which can be nil. It calls external
// checks, but stores nothing and counts nothing.
func (s *Set) Try(ctx context.Context, c Call, taints []string, request, response *mcp.Message) adminapi.GuardrailTest {
	test := adminapi.GuardrailTest{Outcome: "allowed", InScope: []string{}, Decisions: []adminapi.GuardrailDecision{}}
	if c.History = new(History); s.g != nil {
		c.Credentials = func() []string { return s.g.upstreams.Secrets(ctx, c.Server) }
	}
	in := s.Inspect(c)
	if in == nil {
		in = &Inspection{call: c}
	}
	in.trial = &trial{taints: taints}
	for _, r := range in.rules {
		test.InScope = append(test.InScope, r.Name)
	}
	var approvals []*Rule
	sent, err := in.ChangeRequest(ctx, request)
	if err == nil {
		approvals, err = in.DecideRequest(ctx, sent)
	}
	delivered, at := response, NotSent
	if err == nil {
		test.Arguments, at = mcp.Field(sent.Params(), "arguments"), Executed
	}
	if at == Executed && response != nil {
		if delivered, err = in.Response(ctx, request.Method(), response); err == nil {
			test.Result = delivered.Result()
		}
	}
	switch blocked, ok := errors.AsType[*Blocked](err); {
	case ok:
		test.Outcome, test.Message = "blocked", blocked.Text(request.Method(), at)
	case len(approvals) > 0:
		test.Outcome = "held"
	case sent != request || delivered != response:
		test.Outcome = "changed"
	}
	test.Decisions, test.Errors = append(test.Decisions, c.History.Decisions()...), in.trial.errors
	return test
}
