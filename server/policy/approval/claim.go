package approval

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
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
	Original   *mcp.Message // before those changes

	// A webhook can change the same arguments differently each time. If a webhook has changed Request,
	// ChangedBy lists every guardrail that has changed it, and the approval is bound to Original.
	ChangedBy []Requirement

	Process  string            // the client's own process, which has its own directory and state; or ""
	Sender   record.ID         // a hash of the personal login, the forwarded headers and Process, or zero
	Received time.Time         // when the client's request arrived
	Awaited  record.ApprovalID // the approval that the request has waited for, or 0
	Started  bool              // the request is known to continue a call with the same arguments
	Bound    bool              // only the instance that began the call can receive the request

	Requested bool // set by Claim if it has requested an approval, which can be decided before Claim returns
}

// IsOwn reports whether c, or a delegate of its user, has requested a.
func IsOwn(c *exchange.Caller, a *record.Approval) bool {
	return c.IsUserOf(a.Requester.Principal, a.Holder, a.Created)
}

// mayUse reports whether c is allowed to use an approval. A delegated token can be held by the approver, so
// it is limited to the requests of its own holder.
func (c *Call) mayUse(a *record.Approval) bool {
	return c.Caller.Holds(a.Requester, a.Holder, a.Created)
}

// A Requirement is a guardrail that requires the approval.
type Requirement struct {
	Name     string
	Revision uint64
	*record.Guardrail
}

// A Rejected is the error for a call that was not sent and has no approval to wait for. Its text is
// for the client.
type Rejected struct {
	text  string
	code  string
	Retry bool // the text asks the client to call again
}

func (r *Rejected) Error() string { return r.text }

// CallCause implements callcause.Error.
func (r *Rejected) CallCause() string { return r.code }

func rejectf(code, format string, args ...any) *Rejected {
	return &Rejected{code: code, text: "Not executed. " + fmt.Sprintf(format, args...)}
}

// notRecorded returns the error for c if its approval cannot be requested or used.
func notRecorded(c *Call, err error) error {
	if c.Started || HasRound(c.Request) {
		text := fmt.Sprintf("The gateway cannot continue this call now (%v), and the tool may have partly run; %s.", fault.Of(err), receipt.CheckEffect)
		return &Rejected{code: callcause.ApprovalNotRequested, text: text}
	}
	return notExecuted(err)
}

func notExecuted(err error) error {
	if fault.Of(err) == fault.Quota {
		return rejectf(callcause.ApprovalLimit, "This call needs an approval, but %s. Wait until approvers have decided on earlier calls.", fault.As(err).Message)
	}
	r := rejectf(callcause.ApprovalNotRequested, "This call needs an approval, but the gateway cannot record it now (%v). Call again with the same arguments.", fault.Of(err))
	r.Retry = true
	return r
}

// maxClaims limits how often Claim starts again because an identical call was faster.
const maxClaims = 4

// Claim uses the approval for c, or requests it. It returns nil and no error if c needs no approval: no
// guardrail requires it or the call has started, and c is not a round of an approved call. The error is a
// *Held or a *Rejected.
func (a *Approvals) Claim(ctx context.Context, c *Call) (*Grant, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	grant, err := a.claimRound(ctx, c)
	if grant == nil && err == nil && !c.Started {
		if len(c.Guardrails) > 0 {
			grant, err = a.claim(ctx, c)
		} else { // the first attempt can have needed an approval
			grant, err = a.ClaimMissed(ctx, c)
		}
	}
	_, held := errors.AsType[*Held](err)
	_, rejected := errors.AsType[*Rejected](err)
	if err != nil && !held && !rejected {
		return nil, notRecorded(c, err)
	}
	return grant, err
}

// argumentsOf returns the arguments of a tool call as an approval stores them.
func argumentsOf(m *mcp.Message) []byte {
	arguments := strictjson.Compact(mcp.Field(m.Params(), "arguments"))
	if len(arguments) == 0 || string(arguments) == "null" {
		return []byte("{}")
	}
	return arguments
}

func (a *Approvals) claim(ctx context.Context, c *Call) (*Grant, error) {
	arguments := argumentsOf(c.Request)
	if len(arguments) > record.MaxApprovalArguments {
		return nil, rejectf(callcause.ApprovalTooLarge, "This call needs an approval, but its arguments have %d bytes, and the limit is %d. Split it into smaller calls.", len(arguments), record.MaxApprovalArguments)
	}
	for attempt := range maxClaims {
		latest, answers, err := a.latest(ctx, c, arguments, attempt > 0)
		if err != nil {
			return nil, err
		}
		if !answers {
			if grant, err := a.ClaimMissed(ctx, c); grant != nil || err != nil {
				return grant, err
			}
		}
		switch {
		case latest.State == record.ApprovalUsed && latest.ID == c.Awaited && time.Since(c.Received) >= lateAfter:
			return nil, latest // the client may have given up, and its own retry was faster
		case !answers:
			err = a.request(ctx, c, arguments)
			c.Requested = c.Requested || err == nil
		case latest.State.Active() && (!c.mayUse(&latest.Approval) || slices.ContainsFunc(latest.Decisions, a.byBlocked)):
			_, err = a.node.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Command: &fsm.PurgeApprovals{Cancel: []record.ApprovalID{latest.ID}}})
		case latest.State != record.ApprovalApproved:
			return nil, latest
		default:
			// The approvers saw neither of these members.
			params := mcp.WithoutField(mcp.WithoutField(c.Request.Params(), "requestState"), "inputResponses")
			grant, err := a.use(ctx, c, fsm.UseApproval{ID: latest.ID, Binding: latest.Binding}, params, latest.Arguments)
			if grant != nil {
				grant.decisions = latest.Decisions
			}
			if fault.Of(err) != fault.Precondition {
				return grant, err
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, fault.New(fault.Conflict, "identical calls used each approval first")
}

func (a *Approvals) byBlocked(d record.Decision) bool {
	return a.users.IsBlocked(&exchange.Caller{Principal: d.By.Principal, Creators: d.By.Creators})
}

// latest returns the newest approval for c under any key of the ring, or an empty approval. answers is
// set if it takes the place of a new request. afterCommand is set if a command has just advanced log time.
func (a *Approvals) latest(ctx context.Context, c *Call, arguments []byte, afterCommand bool) (h *Held, answers bool, err error) {
	h = new(Held)
	err = a.read(ctx, raftnode.Linearizable, func(view *fsm.View) (err error) {
		for _, binding := range a.keys.MACs(bindingPurpose, c.identity(arguments)...) {
			stored, err := view.ApprovalWith(0, record.ID(binding))
			if fault.Of(err) == fault.NotFound {
				continue
			}
			if err != nil {
				return err
			}
			if stored.ID > h.ID {
				h.Approval = stored
				h.url = a.confirmationLink(&stored)
			}
		}
		h.offsets = view.Meta().ClockOffsets
		now := TimeIn(view, a.node.Now())
		if afterCommand {
			now = view.Meta().LogTime
		}
		answers = h.Answers(view.Meta().Timeline, now)
		if answers {
			h.Arguments, err = a.Arguments(view, h.ID)
		}
		return err
	})
	return h, answers, err
}

// bindingPurpose separates bindings from the other MACs of the key ring.
const bindingPurpose = "approval binding"

// identity returns everything that an approval of c covers. The order of members and the spelling of
// strings do not matter, but 1 and 1.0 differ.
func (c *Call) identity(arguments []byte) [][]byte {
	guardrails := c.Guardrails
	if c.ChangedBy != nil {
		arguments, guardrails = argumentsOf(c.Original), slices.Concat(guardrails, []Requirement{{}}, c.ChangedBy)
	}
	p := c.Caller.Principal
	parts := [][]byte{
		[]byte(p.Issuer), []byte(p.Subject), []byte(c.Client), []byte(c.Server), binary.BigEndian.AppendUint64(nil, c.Revision), []byte(c.Tool), c.Definition, strictjson.Sorted(arguments),
	}
	for _, r := range guardrails {
		parts = append(parts, binary.BigEndian.AppendUint64([]byte(r.Name), r.Revision))
	}
	if c.Process != "" {
		parts = append(parts, []byte("process"), []byte(c.Process))
	}
	if c.Caller.Delegated {
		parts = append(parts, []byte("creators"))
	}
	for _, creator := range c.Caller.KeyCreators() {
		parts = append(parts, []byte(creator.Issuer), []byte(creator.Subject))
	}
	if holder := c.Caller.StoredHolder(); !holder.IsZero() {
		parts = append(parts, []byte(holder.Suffix()))
	}
	return parts
}

// bindingOf returns a hash of the identity of c under the current key.
func (a *Approvals) bindingOf(c *Call, arguments []byte) (binding record.ID, err error) {
	if copy(binding[:], a.keys.MAC(bindingPurpose, c.identity(arguments)...)) == 0 {
		return binding, fault.New(fault.Unavailable, "this node has no keys")
	}
	return binding, nil
}

// request proposes an approval that satisfies every guardrail of c.
func (a *Approvals) request(ctx context.Context, c *Call, arguments []byte) error {
	if mcp.IsRetry(c.Request.Params()) {
		return errNoRound // the approved call would start the tool again
	}
	binding, err := a.bindingOf(c, arguments)
	if err == nil { // so that a flood of calls causes no commits
		err = a.read(ctx, raftnode.Any, func(view *fsm.View) error { return view.CheckApprovalQuota(0, c.Caller.Principal) })
	}
	if err != nil {
		return err
	}
	r := record.Approval{Binding: binding, Requester: PartyOf(c.Caller), Holder: c.Caller.StoredHolder(), Client: c.Client, Server: c.Server, Tool: c.Tool}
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
	sealed, err := a.keys.Seal(record.PurposeApproval, []byte(binding.String()), arguments)
	if err != nil {
		return err
	}
	receipt, err := a.node.Propose(ctx, raftnode.Request{Actor: c.Caller.Principal, Command: &fsm.RequestApproval{Approval: r, Arguments: sealed}})
	if counts, _ := receipt.Outcome.Counts(); err == nil && counts.Changed > 0 {
		a.outcomes.WithLabelValues("requested").Inc()
	}
	return err
}
