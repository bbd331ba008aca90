package guardrail

import (
	"net/url"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/condition"
	"github.com/mcpraft/mcpraft/server/policy/detect"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A Rule is one revision of a guardrail, compiled.
type Rule struct {
	Name     string
	Revision uint64
	*record.Guardrail

	on, except []record.Pattern
	who        []record.Subject
	when       *condition.Condition
	in         string // result of Inspects
	stage      stage
	updated    record.LogTime

	detectors   *detect.Set // nil unless the check detects
	invalid     error       // why the detectors did not compile, for example after a downgrade
	credentials bool        // detectors needs the upstream's credentials
	service     *service    // nil unless the check is external

	counters counters
}

// A stage orders the rules that apply to a message. Rules in one stage run in the order of their
// names.
type stage uint8

const (
	stageChange   stage = iota // first, so that the other rules decide on what is sent
	stageDecide                // allows, blocks or holds
	stageTruncate              // after the detectors, which could miss a value that was cut
	stageTaint                 // last, because a blocked message carries no content
)

func newRule(node *capacity.Node, name string, revision uint64, spec *record.Guardrail) *Rule {
	r := &Rule{
		Name: name, Revision: revision, Guardrail: spec, in: spec.Inspects(), stage: stageDecide, when: condition.New(spec.When),
		on: parseAll(spec.On, record.ParseResource), except: parseAll(spec.Except, record.ParseResource), who: parseAll(spec.Who, record.ParseSubject),
	}
	switch {
	case spec.Action == record.ActionRedact, spec.MayChange:
		r.stage = stageChange
	case spec.Action == record.ActionTruncate:
		r.stage = stageTruncate
	case spec.Taint != "":
		r.stage = stageTaint
	}
	if spec.Detects() {
		r.detectors, r.invalid = detect.New(spec.Detect, spec.Patterns)
		r.credentials = slices.Contains(spec.Detect, detect.Credentials)
	}
	if spec.External() {
		r.service = newService(node, name)
	}
	return r
}

// parseAll parses texts that record.Guardrail.Validate has accepted.
func parseAll[T any](texts []string, parse func(string) (T, error)) (list []T) {
	for _, text := range texts {
		if v, err := parse(text); err == nil {
			list = append(list, v)
		}
	}
	return list
}

// Check reports the errors in spec that the state machine cannot detect.
func Check(spec *record.Guardrail) error {
	if err := condition.Check(spec.When, true); err != nil {
		return fault.As(err).Clone().AtField("when")
	}
	if spec.Detects() {
		if _, err := detect.New(spec.Detect, spec.Patterns); err != nil {
			return err
		}
	}
	if u, err := url.Parse(spec.Notify); holdsSecret(spec.Notify) || err == nil && spec.NotifiesChat() && u.Hostname() == "hooks.slack.com" {
		return fault.InvalidField("notify", "the URL is a secret, and viewers can read guardrails").
			WithHint("store the URL with mcpraft credentials add NAME --value-file FILE, and use --notify-url-credential NAME instead of --notify")
	}
	if err := checkPublicURL("webhook", spec.Webhook); err != nil {
		return err
	}
	return checkPublicURL("authzen", spec.AuthZEN)
}

func checkPublicURL(field, address string) error {
	if !holdsSecret(address) {
		return nil
	}
	return fault.New(fault.Invalid, "invalid URL %s: must not contain a secret, because viewers can read guardrails", redact.Listed(address)).
		AtField(field).
		WithHint("remove the secret, and authenticate with --credential")
}

func holdsSecret(address string) bool { return redact.Listed(address) != address }

// A Call describes a client's use of an upstream.
type Call struct {
	Caller *exchange.Caller // nil for a stream that several callers share
	Remote string           // client IP address
	Server string           // alias of the upstream
	Via    string           // virtual server that the client uses; "" if none

	// What and Item are the tool, prompt or resource. What is record.PatternServer for a method that
	// MCP does not define. It is empty if the item is unknown, as for a message outside
	// calls. Every guardrail that covers anything on the server then applies.
	What record.PatternKind
	Item string

	ReadOnly, Destructive bool // the tool's annotations

	Arguments []byte   // of a tool or prompt, as the upstream has received them
	Tool      []byte   // see condition.Request
	Unknown   []string // see condition.Request
	History   *History // nil for a message that belongs to no call

	Fixed catalog.FixedArguments // no guardrail can change them

	Stored bool // the message is stored, and taints its caller when it is read

	// Credentials, if not nil, returns the secrets that the upstream receives from this caller.
	Credentials func() []string
}

func (c *Call) target() record.Pattern {
	if c.What == "" || c.What == record.PatternServer {
		return record.Pattern{What: record.PatternServer, Name: c.Server}
	}
	return record.Pattern{What: c.What, Server: c.Server, Name: c.Item}
}

// covers reports whether c is in the scope of r, without regard to its condition. For a tool call,
// tool holds the tool's names.
func (r *Rule) covers(c *Call, tool record.ToolName) bool {
	if len(r.Who) > 0 && c.Caller != nil && c.Caller.Match(r.who...) == exchange.No {
		return false
	}
	if r.Action == record.ActionApprove && (c.What == record.PatternPrompt || c.What == record.PatternResource) {
		return false
	}
	if r.Action == record.ActionOnce && c.What != record.PatternTool {
		return false
	}
	on := c.target()
	includes := func(via string) bool {
		return slices.ContainsFunc(r.on, func(p record.Pattern) bool {
			return condition.Covers(p, on, tool, via) || c.What == "" && on.Meets(p)
		})
	}
	excluded := func(p record.Pattern) bool { // strict, so that no other spelling of a name is exempt
		if p.What == record.PatternTool {
			return c.What == record.PatternTool && p.MatchTool(tool)
		}
		if on.Within(p) {
			return p.What != record.PatternResource || !record.Disguised(c.Item)
		}
		// A wildcard can match virtual servers that others create, and those can expose any upstream. It
		// therefore exempts only a call that is in scope because of its virtual server.
		return c.Via != "" && record.Pattern{What: record.PatternServer, Name: c.Via}.Within(p) && (p.One() || !includes(""))
	}
	return includes(c.Via) && !slices.ContainsFunc(r.except, excluded)
}

// ExemptsVia reports whether spec could apply to some of the items, but does not if a client reaches them
// through the virtual server via.
func ExemptsVia(spec *record.Guardrail, items record.Pattern, via string) bool {
	except := parseAll(spec.Except, record.ParseResource)
	return slices.Contains(except, record.Pattern{What: record.PatternServer, Name: via}) &&
		slices.ContainsFunc(parseAll(spec.On, record.ParseResource), items.Meets) && !slices.ContainsFunc(except, items.Within)
}
