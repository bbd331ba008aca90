package approval

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// A Call is a tool call that needs an approval.
type Call struct {
	Caller     *exchange.Caller
	Client     string // the OAuth client, if the token names it
	Server     string
	Revision   uint64 // of the upstream's record
	Tool       string
	Definition []byte // the tool as the upstream lists it; nil if it is not listed
	Guardrails []Requirement
	Request    *mcp.Message // after all changes by guardrails
}

// A Requirement is a guardrail that requires the approval.
type Requirement struct {
	Name     string
	Revision uint64
	*record.Guardrail
}

// A Grant is the right to send Request once. Pass the response to Response, or call Return.
type Grant struct {
	ID      record.ApprovalID
	Request *mcp.Message // with the arguments that the approvers saw

	approvals *Approvals
	use       fsm.UseApproval
}

// A Rejected is the error for a call that was not sent and has no approval to wait for. Its text is
// for the client.
type Rejected struct{ text string }

func (r *Rejected) Error() string { return r.text }

func rejectf(format string, args ...any) error {
	return &Rejected{"Not executed. " + fmt.Sprintf(format, args...)}
}

func notExecuted(err error) error {
	if fault.Of(err) == fault.Quota {
		return rejectf("This call needs an approval, but %s. Wait until approvers have decided on earlier calls.", fault.As(err).Message)
	}
	return rejectf("This call needs an approval, but the gateway cannot record it now (%v). Call again with the same arguments.", fault.Of(err))
}

// maxClaims limits how often Claim starts again because an identical call was faster.
const maxClaims = 4

// Claim uses the approval for c, or requests it. The error is a *Held or a *Rejected.
func (a *Approvals) Claim(ctx context.Context, c *Call) (*Grant, error) {
	arguments := strictjson.Compact(mcp.Field(c.Request.Params(), "arguments"))
	if len(arguments) == 0 || string(arguments) == "null" {
		arguments = []byte("{}")
	}
	if len(arguments) > record.MaxApprovalArguments {
		return nil, rejectf("This call needs an approval, but its arguments have %d bytes, and the limit is %d. Split it into smaller calls.", len(arguments), record.MaxApprovalArguments)
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	grant, err := a.claim(ctx, c, arguments)
	_, held := errors.AsType[*Held](err)
	_, rejected := errors.AsType[*Rejected](err)
	if err != nil && !held && !rejected {
		return nil, notExecuted(err)
	}
	return grant, err
}

func (a *Approvals) claim(ctx context.Context, c *Call, arguments []byte) (*Grant, error) {
	binding, err := a.bindingOf(c, arguments)
	if err != nil {
		return nil, err
	}
	if state, _ := mcp.RequestState(c.Request.Params()); isRoundState(state) {
		return a.claimRound(ctx, c, binding, state)
	}
	for attempt := range maxClaims {
		var current *Held
		err := a.read(ctx, raftnode.Linearizable, func(view *fsm.View) error {
			now := view.Meta().LogTime
			if attempt == 0 { // later attempts follow a command, which has advanced log time
				now = Now(view)
			}
			stored, err := view.ApprovalWith(0, binding)
			if fault.Of(err) == fault.NotFound || err == nil && !stored.Answers(view.Meta().Timeline, now) {
				return view.CheckApprovalQuota(0, c.Caller.Principal) // so that a flood of calls causes no commits
			}
			if err != nil {
				return err
			}
			current = &Held{Approval: stored, url: a.urlOf(stored.ID)}
			current.Arguments, err = a.Arguments(view, stored.ID)
			return err
		})
		switch {
		case err != nil:
			return nil, err
		case current == nil:
			if err := a.request(ctx, c, binding, arguments); err != nil {
				return nil, err
			}
		case current.State != record.ApprovalApproved:
			return nil, current
		default:
			// The approvers saw neither of these members.
			params := mcp.WithoutField(mcp.WithoutField(c.Request.Params(), "requestState"), "inputResponses")
			grant, err := a.use(ctx, fsm.UseApproval{ID: current.ID, Binding: binding}, c.Request, params, current.Arguments)
			if fault.Of(err) != fault.Precondition {
				return grant, err
			}
		}
	}
	return nil, fault.New(fault.Conflict, "identical calls used each approval first")
}

// bindingPurpose separates bindings from the other MACs of the key ring.
const bindingPurpose = "approval binding"

// bindingOf returns a keyed hash of everything that an approval of c covers. The order of members
// and the spelling of strings do not matter, but 1 and 1.0 differ.
func (a *Approvals) bindingOf(c *Call, arguments []byte) (binding record.ID, err error) {
	p := c.Caller.Principal
	parts := [][]byte{
		[]byte(p.Issuer), []byte(p.Subject), []byte(c.Client), []byte(c.Server), binary.BigEndian.AppendUint64(nil, c.Revision), []byte(c.Tool), c.Definition, strictjson.Sorted(arguments),
	}
	for _, r := range c.Guardrails {
		parts = append(parts, binary.BigEndian.AppendUint64([]byte(r.Name), r.Revision))
	}
	if copy(binding[:], a.c.Keys.MAC(bindingPurpose, parts...)) == 0 {
		return binding, fault.New(fault.Unavailable, "this node has no keys")
	}
	return binding, nil
}

// request proposes an approval that satisfies every guardrail of c.
func (a *Approvals) request(ctx context.Context, c *Call, binding record.ID, arguments []byte) error {
	r := record.Approval{Binding: binding, Requester: PartyOf(c.Caller), Client: c.Client, Server: c.Server, Tool: c.Tool}
	decideWithin, useWithin := record.MaxApprovalPeriod, record.MaxApprovalPeriod
	for _, g := range c.Guardrails {
		r.Guardrails, r.Announce = append(r.Guardrails, g.Name), r.Announce || g.Notifies()
		if g.By == record.BySelf {
			r.Self = true
		} else {
			r.Needed = max(r.Needed, g.Approvals, 1)
		}
		decideWithin = min(decideWithin, cmp.Or(g.DecideWithin.Std(), record.DefaultDecideWithin))
		useWithin = min(useWithin, cmp.Or(g.UseWithin.Std(), record.DefaultUseWithin))
	}
	r.DecideWithin, r.UseWithin = uint64(decideWithin/time.Millisecond), uint64(useWithin/time.Millisecond)
	sealed, err := a.c.Keys.Seal(record.PurposeApproval, []byte(binding.String()), arguments)
	if err != nil {
		return err
	}
	receipt, err := a.c.Replica.Propose(ctx, raftnode.Request{Actor: c.Caller.Principal, Command: &fsm.RequestApproval{Approval: r, Arguments: sealed}})
	if counts, _ := receipt.Outcome.Counts(); err == nil && counts.Changed > 0 {
		a.outcomes.WithLabelValues("requested").Inc()
	}
	return err
}

// use commits a UseApproval, and returns the right to send request with params and arguments.
func (a *Approvals) use(ctx context.Context, command fsm.UseApproval, request *mcp.Message, params, arguments []byte) (*Grant, error) {
	rand.Read(command.Attempt[:])
	grant := &Grant{ID: command.ID, Request: request.WithParams(mcp.WithField(params, arguments, "arguments")), approvals: a, use: command}
	_, err := a.c.Replica.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Command: &command})
	if kind := fault.Of(err); kind == fault.OutcomeUnknown || kind == fault.Timeout {
		grant.Return(ctx)
	}
	if err != nil {
		return nil, err
	}
	if command.Round == 0 {
		a.outcomes.WithLabelValues(record.ApprovalUsed.String()).Inc()
	}
	return grant, nil
}

// returnWait is how long Return waits for a leader.
const returnWait = 2 * time.Second

// Return makes the approval usable again. Call it only if the upstream certainly did not receive the
// request. If it fails, the next identical call needs a new approval.
func (g *Grant) Return(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), returnWait)
	defer cancel()
	c := &g.approvals.c
	if _, err := c.Replica.Propose(ctx, raftnode.Request{Actor: c.Actor, Command: &fsm.ReturnApproval{ID: g.ID, Attempt: g.use.Attempt}}); err != nil {
		c.Logger.Debug("cannot return an unused approval", "approval", g.ID.String(), "err", err)
	}
}
