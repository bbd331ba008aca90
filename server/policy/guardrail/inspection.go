package guardrail

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// An Inspection applies the guardrails in scope to one message. Use a new Inspection for each message
// of a call, so that the guardrails and taints of that moment apply.
type Inspection struct {
	g     *Guardrails
	call  Call    // its Arguments follow the changes to a request
	rules []*Rule // sorted by stage
	trial *trial  // nil for a real call

	decoded condition.Decoded  // until the end of apply
	shared  *condition.Decoded // see ShareDecoded

	taints        []string         // nil until they are read
	inherited     *Rule            // the last rule whose condition was true only for a creator
	inheritedFrom *exchange.Caller // for whom that condition is true
	approvals     []*Rule
	matched       []*Rule // the approvals that CountHeld counts
	changedBy     []*Rule
	once          *Rule   // see Once
	passed        []*Rule // see History.Passed
	marks         string  // see ForStored
}

// Empty reports whether s has no guardrails.
func (s *Set) Empty() bool { return len(s.rules) == 0 }

// Inspect returns the Inspection of c, or nil if no guardrail has c in its scope.
func (s *Set) Inspect(c Call) *Inspection {
	var rules []*Rule
	var tool record.ToolName
	if !s.Empty() && c.What == record.PatternTool {
		tool = s.g.listedName.Tool(c.Server, c.Item)
	}
	for _, r := range s.rules {
		if r.covers(&c, tool) {
			rules = append(rules, r)
		}
	}
	if rules == nil {
		return nil
	}
	slices.SortStableFunc(rules, func(a, b *Rule) int { return cmp.Compare(a.stage, b.stage) })
	if c.History == nil {
		c.History = new(History)
	}
	if c.Credentials != nil && slices.ContainsFunc(rules, func(r *Rule) bool { return r.credentials }) {
		c.History.AddCredentials(c.Credentials())
	}
	return &Inspection{g: s.g, call: c, rules: rules}
}

// ShareDecoded makes the conditions of the guardrails use d, so that they share the decoded arguments with
// the conditions of roles. The caller releases d.
func (in *Inspection) ShareDecoded(d *condition.Decoded) { in.shared = d }

// ChangeRequest applies the guardrails that can change a request, and returns the request to send.
// It returns m itself if nothing changed. The error of this and the following methods is a *Blocked.
func (in *Inspection) ChangeRequest(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	changed, err := in.apply(ctx, m, kindRequest, m.Method(), stageChange, stageChange)
	if err == nil && changed != m {
		changed, _ = in.call.Fixed.InsertInto(changed) // the fixed values replace those of a guardrail
	}
	return changed, err
}

// DecideRequest applies the other guardrails to the result of ChangeRequest. It returns the
// guardrails that require an approval.
func (in *Inspection) DecideRequest(ctx context.Context, m *mcp.Message) ([]*Rule, error) {
	_, err := in.apply(ctx, m, kindRequest, m.Method(), stageDecide, stageDecide)
	return in.approvals, err
}

// CountHeld counts the matches of the guardrails that hold the request. They are not counted earlier,
// because an approved request is inspected again. in can be nil.
func (in *Inspection) CountHeld() {
	if in != nil {
		for _, r := range in.matched {
			r.counters.count(record.ActionApprove)
		}
	}
}

// ChangedBy returns the guardrails that have changed the arguments of the request.
func (in *Inspection) ChangedBy() []*Rule { return in.changedBy }

// Response returns the response to deliver for a request with the given method. Every taint is
// committed when it returns.
func (in *Inspection) Response(ctx context.Context, method string, m *mcp.Message) (*mcp.Message, error) {
	defer in.call.History.response.Store(in)
	if m.Err() != nil {
		return in.apply(ctx, m, kindError, method, stageChange, stageTaint)
	}
	return in.apply(ctx, m, kindResult, method, stageChange, stageTaint)
}

// Event is like Response, for a notification or a request from the upstream.
func (in *Inspection) Event(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if m.Params() == nil {
		return m, nil
	}
	return in.apply(ctx, m, kindEvent, m.Method(), stageChange, stageTaint)
}

// Reply returns the client's response to a request from the upstream, or its progress on that request.
// Both are checked like arguments.
func (in *Inspection) Reply(ctx context.Context, method string, m *mcp.Message) (*mcp.Message, error) {
	return in.apply(ctx, m, kindReply, method, stageChange, stageDecide)
}

// apply runs the rules in the stages from first to last on m.
func (in *Inspection) apply(ctx context.Context, m *mcp.Message, k kind, method string, first, last stage) (*mcp.Message, error) {
	defer in.decoded.Release()
	p := payloadOf(m, k, method)
	err := in.runStages(ctx, &p, first, last)
	if k == kindRequest { // the modern era sends replies in the retry of the request
		p.rewriteReplies(func(reply *payload) {
			if err == nil {
				err = in.runStages(ctx, reply, first, last)
			}
		})
	}
	if err != nil {
		return nil, err
	}
	return p.message(m), nil
}

func (in *Inspection) runStages(ctx context.Context, p *payload, first, last stage) error {
	isCall := p.hasArguments()
	if isCall {
		in.call.Arguments = mcp.Field(p.text, "arguments")
	}
	for _, r := range in.rules {
		if r.stage < first || r.stage > last || !p.concerns(r, &in.call) || in.hasPassed(r, p) {
			continue
		}
		before := p.text
		if err := in.run(ctx, r, p); err != nil {
			return err
		}
		if isCall && !mcp.Same(p.text, before) {
			in.call.Arguments, in.changedBy = mcp.Field(p.text, "arguments"), append(in.changedBy, r)
		}
	}
	return nil
}

// A finding is the result of a check. The zero value lets the message pass.
type finding struct {
	action  string
	counts  map[string]uint64 // matches by detector
	reason  string
	changed []byte // the new text of the payload, if any

	conditionFailed bool
	assumed         bool // the action follows only from that failure, so it is not a match
}

// run applies one rule to p.
func (in *Inspection) run(ctx context.Context, r *Rule, p *payload) error {
	began := time.Now()
	var f finding
	applies, failed, err := in.holds(ctx, r)
	if applies && err == nil {
		f, err = in.check(ctx, r, p)
	}
	if file := in.corrupted(p, f.changed); file != "" {
		f.protect(file)
	}
	if f.action == record.ActionApprove && (p.kind != kindRequest || p.method != mcp.ToolsCall) {
		f.action, f.reason = record.ActionBlock, unapprovable(p)
	}
	if failed != nil {
		f = withFailedCondition(f, r, failed)
	}
	if err != nil {
		f = finding{action: decisionError}
		in.explain(r, err)
	}
	in.record(r, p, &f, time.Since(began))
	if err == nil && p.phase() == record.InResults && r.Taint == "" && (applies || !r.when.Volatile()) { // each read renews a taint
		in.passed = append(in.passed, r)
	}
	switch {
	case r.Observe, err != nil && r.OnError == record.OnErrorAllow && !errors.Is(err, errRejected):
	case err != nil:
		return &Blocked{Guardrail: r.Name, Reason: publicReason(err), Failed: true}
	case f.action == record.ActionBlock:
		reason, advice := in.withDoubt(r, f.reason)
		return &Blocked{Guardrail: r.Name, Reason: reason, Advice: advice, Condition: f.assumed && f.reason != exchange.GroupsDoubt}
	default:
		if f.action == record.ActionApprove {
			in.approvals = append(in.approvals, r)
		}
		if f.action == record.ActionOnce && (in.once == nil || r.Window() > in.once.Window()) {
			in.once = r
		}
		if f.changed != nil {
			p.text, p.large = f.changed, largeStrings{}
		}
	}
	return nil
}

// unapprovable returns the reason why p is blocked instead of held.
func unapprovable(p *payload) string {
	switch {
	case p.kind == kindReply:
		return "the input requires an approval, which is possible only before a call starts"
	case p.kind != kindRequest:
		return "it requires an approval, which is not possible for a message from a server"
	default:
		return "it requires an approval, and only tool calls can be approved"
	}
}

// A publicError is a failure whose text can be shown to the client. Other errors can reveal the
// address of a service.
type publicError string

func (e publicError) Error() string { return string(e) }

func publicReason(err error) string {
	if e, ok := errors.AsType[publicError](err); ok {
		return string(e)
	}
	return "its check is unavailable"
}

// check runs the check of r, without changing p.
func (in *Inspection) check(ctx context.Context, r *Rule, p *payload) (finding, error) {
	switch {
	case r.Detects():
		return in.detect(r, p)
	case r.MaxSize != 0:
		return checkSize(r, p), nil
	case r.External():
		return in.askService(ctx, r, p)
	case r.Taint != "":
		return in.taint(ctx, r, p)
	default:
		return finding{action: r.Action}, nil
	}
}

// record counts a finding, and adds it to the decisions of the call.
func (in *Inspection) record(r *Rule, p *payload, f *finding, took time.Duration) {
	if in.trial == nil {
		in.count(r, p, f, took)
	}
	if f.conditionFailed {
		in.call.History.Add(adminapi.GuardrailDecision{Guardrail: r.Name, Action: decisionError, In: p.phase(), Detector: "condition", Observed: r.Observe})
	}
	if f.action == "" || f.action == record.ActionBlock && f.assumed {
		return
	}
	if f.counts == nil {
		f.counts = map[string]uint64{"": 0}
	}
	for _, detector := range slices.Sorted(maps.Keys(f.counts)) {
		in.call.History.Add(adminapi.GuardrailDecision{Guardrail: r.Name, Action: f.action, In: p.phase(), Detector: detector, Count: f.counts[detector], Observed: r.Observe})
	}
}

// count adds a finding to the counters of r. A failed condition is an error, and a match only if the
// check has found something.
func (in *Inspection) count(r *Rule, p *payload, f *finding, took time.Duration) {
	c := &r.counters
	if c.checked(took); f.conditionFailed {
		c.count(decisionError)
	}
	switch {
	case f.conditionFailed && (f.assumed || f.action == ""):
	case f.action == "":
		c.passes.Inc()
	case f.action == decisionError:
		c.count(decisionError)
	case p.kind == kindRequest && !in.call.History.firstMatch(r):
	case r.Observe:
		c.count(decisionObserve)
	case f.action != record.ActionApprove:
		c.count(f.action)
	}
	if f.action == record.ActionApprove && !f.assumed && !r.Observe {
		in.matched = append(in.matched, r)
	}
}

// explain reports why a check failed. Alarms and metrics tell operators about real calls.
func (in *Inspection) explain(r *Rule, err error) {
	if in.trial == nil {
		in.g.c.Logger.Debug("the check of a guardrail failed", "guardrail", r.Name, "err", err)
	} else if text := r.Name + ": " + err.Error(); !slices.Contains(in.trial.errors, text) {
		in.trial.errors = append(in.trial.errors, text)
	}
}
