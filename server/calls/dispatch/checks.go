package dispatch

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// A Check is one step of the decision whether a call is allowed. The dispatcher enforces each check, and
// the admin API predicts each check for its verdicts. Both fail on a check that they do not implement.
//
// The checks are constants and not functions, because an indirect call would move the arguments of every
// call to the heap.
type Check uint8

// The checks of a call.
const (
	CheckOffered        Check = iota + 1 // the catalog does not hide or hold the item
	CheckRoles                           // the access rules allow the call
	CheckFixedArguments                  // the call does not contradict an override
	CheckAccount                         // the caller has the account that the upstream requires
	CheckLimits                          // no rate limit rejects the call
	CheckGuardrails                      // no guardrail blocks the call
)

var (
	// targetChecks run when the Target of an item is created. The roles precede the fixed arguments,
	// because a denied tool must look unknown.
	targetChecks = [...]Check{CheckOffered, CheckRoles, CheckFixedArguments}

	// roundChecks run before each request of a call. The rate limits precede the guardrails, so that
	// a caller cannot flood an external check.
	roundChecks = [...]Check{CheckAccount, CheckLimits, CheckGuardrails}
)

var allChecks = slices.Concat(targetChecks[:], roundChecks[:])

// Checks returns all checks in their order. The first check that fails determines the client's error.
// The caller must not modify the result.
func Checks() []Check { return allChecks }

// NotImplemented returns the error of an evaluator that lacks c.
func (c Check) NotImplemented() error {
	return fault.New(fault.Internal, "cannot decide whether the call is allowed: check %d is not implemented", c).
		WithHint("report this as a bug")
}

// checkTarget gives the request of t its fixed arguments, and runs targetChecks.
func (d *Dispatcher) checkTarget(t *Target, act *access.Act, absent func() error) error {
	var conflict *mcp.Error
	t.request, conflict = t.fixed().InsertInto(t.request)
	act.Args = t.arguments()
	act.Abridged = t.call.abridged
	act.Decoded = &t.call.decoded
	for _, check := range targetChecks {
		switch check {
		case CheckOffered:
			if d.hides(t.kind, t.server, t.item, t.privateDefinition()) {
				return exchange.Deny(exchange.DeniedHidden, absent())
			}
		case CheckRoles:
			if err := d.authorize(t.of.Request, act, absent); err != nil {
				return err
			}
		case CheckFixedArguments:
			// An abridged value differs from any other value.
			if conflict != nil && len(act.Abridged) == 0 {
				return conflict
			}
		default:
			return check.NotImplemented()
		}
	}
	return nil
}

// check runs roundChecks, and returns the first check that fails.
func (r *round) check(ctx context.Context) (failed Check, err error) {
	for _, check := range roundChecks {
		switch check {
		case CheckAccount:
			err = r.findAccount()
		case CheckLimits:
			err = r.count(ctx)
		case CheckGuardrails:
			err = r.inspect(ctx)
		default:
			err = check.NotImplemented()
		}
		if err != nil {
			return check, err
		}
	}
	return 0, nil
}
