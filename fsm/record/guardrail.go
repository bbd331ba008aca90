package record

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// GuardrailKind declares Guardrail.
var GuardrailKind = &Kind{
	ID: 1, Name: "guardrail", Plural: "guardrails", Max: 200, Since: 3,
	Summary: "A check on arguments or results, and the action to take if it matches.",
	Example: `{"on":["tool/crm/*"],"detect":["secrets"],"action":"redact"}`,
	New:     func() Spec { return new(Guardrail) },

	Restore: RestoreReport, Access: EffectRestricts,
	References: []string{KindCredential},
}

// Values of Guardrail.Action.
const (
	ActionBlock    = "block"
	ActionRedact   = "redact"
	ActionTruncate = "truncate"
	ActionApprove  = "approve"
	ActionOnce     = "once"
)

// Values of Guardrail.In.
const (
	InArguments = "arguments"
	InResults   = "results"
	InBoth      = "both"
)

// Values of Guardrail.OnError, Guardrail.By and Guardrail.NotifyFormat. The first of each line is
// the default.
const (
	OnErrorBlock, OnErrorAllow              = "block", "allow"
	ByOthers, BySelf                        = "others", "self"
	NotifyWebhook, NotifySlack, NotifyTeams = "webhook", "slack", "teams"
)

// Limits and defaults of a Guardrail.
const (
	MaxGuardrailPatterns = 64
	MaxGuardrailPattern  = 1 << 10
	MinGuardrailSize     = 256
	MaxApprovers         = 5

	DefaultCheckTimeout = 2 * time.Second
	MaxCheckTimeout     = 30 * time.Second
	DefaultTaintPeriod  = time.Hour
	MaxTaintPeriod      = 30 * 24 * time.Hour
	DefaultDecideWithin = time.Hour
	DefaultUseWithin    = 15 * time.Minute
	MaxApprovalPeriod   = 7 * 24 * time.Hour
	DefaultOnceWindow   = 10 * time.Minute
	MaxOnceWindow       = 24 * time.Hour
)

// A Guardrail restricts the calls in its scope. It has at most one check. Without a check, its
// action applies to every call in scope. Conditions, detectors and regular expressions are opaque to
// the state machine; the admin API checks them.
type Guardrail struct {
	// Why the guardrail exists.
	Description string `cbor:"1,keyasint,omitempty" json:"description,omitempty" title:"Description" merge:"rewound" impact:"known"`

	// Patterns such as server/crm, crm__search_* or *.
	On []string `cbor:"2,keyasint" json:"on" title:"Applies to" merge:"merged" impact:"unknown"`

	// Patterns that the guardrail does not apply to.
	Except []string `cbor:"3,keyasint,omitempty" json:"except,omitempty" title:"Except" merge:"merged" impact:"unknown"`

	// Users, groups or clients, such as user:corp#alice or group:corp#sales; empty matches everyone.
	Who []string `cbor:"4,keyasint,omitempty" json:"who,omitempty" title:"Callers" merge:"merged" impact:"unknown"`

	// A CEL expression such as args.amount > 500; it counts as true if it cannot be evaluated.
	When string `cbor:"5,keyasint,omitempty" json:"when,omitempty" title:"Condition" merge:"merged" impact:"unknown"`

	// The built-in detectors.
	//
	// Detect and Patterns count as one check.
	Detect []string `cbor:"6,keyasint,omitempty" json:"detect,omitempty" title:"Detectors" merge:"merged" impact:"unknown"`

	// Custom detectors in Go syntax.
	Patterns []string `cbor:"7,keyasint,omitempty" json:"patterns,omitempty" title:"Regular expressions" merge:"merged" impact:"unknown"`

	// The maximum size of the JSON, such as 64KiB.
	MaxSize notation.Size `cbor:"8,keyasint,omitempty" json:"max_size,omitzero" title:"Size limit" merge:"merged" impact:"unknown"`

	// A service that allows, denies or changes each message.
	Webhook string `cbor:"9,keyasint,omitempty" json:"webhook,omitempty" title:"Webhook URL" merge:"merged" impact:"unknown"`

	// An access evaluation endpoint that allows or denies each call.
	AuthZEN string `cbor:"10,keyasint,omitempty" json:"authzen,omitempty" title:"AuthZEN URL" merge:"merged" impact:"unknown"`

	// Signs the requests to the webhook, or is sent to the AuthZEN endpoint.
	Credential string `cbor:"11,keyasint,omitempty" json:"credential,omitempty" title:"Credential" merge:"merged" impact:"unknown"`

	// Use the payload that the webhook returns.
	MayChange bool `cbor:"12,keyasint,omitempty" json:"may_change,omitempty" title:"Webhook can change messages" merge:"merged" impact:"unknown"`

	// For an external check; empty means 2s.
	Timeout notation.Duration `cbor:"13,keyasint,omitempty" json:"timeout,omitzero" title:"Timeout" merge:"merged" impact:"unknown"`

	// Empty means block.
	OnError string `cbor:"14,keyasint,omitempty" json:"on_error,omitempty" title:"If the check fails" enum:"block,allow" merge:"merged" impact:"unknown"`

	// Empty means results for detectors and size limits, both for a webhook, and arguments otherwise.
	In string `cbor:"15,keyasint,omitempty" json:"in,omitempty" title:"Inspect" enum:"arguments,results,both" merge:"merged" impact:"unknown"`

	// Applies to each match, or to every call in scope if there is no check.
	Action string `cbor:"16,keyasint,omitempty" json:"action,omitempty" title:"Action" enum:"block,redact,truncate,approve,once" merge:"merged" impact:"unknown"`

	// Record what would happen, and change nothing.
	Observe bool `cbor:"17,keyasint,omitempty" json:"observe,omitempty" title:"Observe only" merge:"merged" impact:"unknown"`

	// Marks callers that receive a response, for conditions that read caller.taints.
	Taint string `cbor:"18,keyasint,omitempty" json:"taint,omitempty" title:"Taint" merge:"merged" impact:"unknown"`

	// The minimum time that a taint lasts (empty means 1h), or the window of the action once (empty means 10m).
	For notation.Duration `cbor:"19,keyasint,omitempty" json:"for,omitzero" title:"Duration" merge:"merged" impact:"unknown"`

	// Empty means others; self asks the requester to confirm.
	By string `cbor:"20,keyasint,omitempty" json:"by,omitempty" title:"Approved by" enum:"others,self" merge:"merged" impact:"unknown"`

	// How many different people must allow a call; empty means 1.
	Approvals uint32 `cbor:"21,keyasint,omitempty" json:"approvals,omitempty" title:"Approvers" merge:"merged" impact:"unknown"`

	// At most 7d; empty means 1h.
	DecideWithin notation.Duration `cbor:"22,keyasint,omitempty" json:"decide_within,omitzero" title:"Decide within" merge:"merged" impact:"unknown"`

	// How long an approval stays valid; empty means 15m.
	UseWithin notation.Duration `cbor:"23,keyasint,omitempty" json:"use_within,omitzero" title:"Use within" merge:"merged" impact:"unknown"`

	// Receives each approval request.
	Notify string `cbor:"24,keyasint,omitempty" json:"notify,omitempty" title:"Notification URL" merge:"reported" impact:"unknown"`

	// Empty means webhook.
	NotifyFormat string `cbor:"25,keyasint,omitempty" json:"notify_format,omitempty" title:"Notification format" enum:"webhook,slack,teams" merge:"reported" impact:"unknown"`

	// Signs a webhook notification, or holds the URL for Slack or Teams.
	NotifyCredential string `cbor:"26,keyasint,omitempty" json:"notify_credential,omitempty" title:"Notification credential" merge:"reported" impact:"unknown"`

	// Send the arguments of the call in notifications.
	NotifyArguments bool `cbor:"27,keyasint,omitempty" json:"notify_arguments,omitempty" title:"Include arguments" merge:"merged" impact:"unknown"`

	// The credential that holds the URL, if the URL contains a secret.
	NotifyURLCredential string `cbor:"28,keyasint,omitempty" json:"notify_url_credential,omitempty" since:"4" title:"Secret notification URL" merge:"reported" impact:"unknown"`

	// Send AuthZEN subject IDs as ISSUER#USER.
	QualifiedIDs bool `cbor:"29,keyasint,omitempty" json:"qualified_ids,omitempty" since:"4" title:"Qualify subject IDs" merge:"merged" impact:"unknown"`
}

// Detects reports whether the check of g uses detectors or regular expressions.
func (g *Guardrail) Detects() bool { return len(g.Detect)+len(g.Patterns) > 0 }

// External reports whether another service performs the check of g.
func (g *Guardrail) External() bool { return g.Webhook != "" || g.AuthZEN != "" }

// Window returns how long the action once stops identical calls after the first call has ended.
func (g *Guardrail) Window() time.Duration { return cmp.Or(g.For.Std(), DefaultOnceWindow) }

// Notifies reports whether g announces approval requests.
func (g *Guardrail) Notifies() bool {
	return g.Notify != "" || g.NotifyCredential != "" || g.NotifyURLCredential != ""
}

// NotifiesChat reports whether the notifications of g are chat messages, which have no signature.
func (g *Guardrail) NotifiesChat() bool {
	return g.NotifyFormat == NotifySlack || g.NotifyFormat == NotifyTeams
}

// NotifyCredentials returns the names of the credentials that hold the URL and the signing secret of
// notifications. Either can be empty.
func (g *Guardrail) NotifyCredentials() (address, signing string) {
	if g.NotifiesChat() {
		return cmp.Or(g.NotifyURLCredential, g.NotifyCredential), ""
	}
	return g.NotifyURLCredential, g.NotifyCredential
}

// Inspects returns In, or its default.
func (g *Guardrail) Inspects() string {
	switch {
	case g.In != "":
		return g.In
	case g.Action == ActionApprove:
		return InArguments
	case g.Webhook != "":
		return InBoth
	case g.Detects(), g.MaxSize != 0, g.Taint != "":
		return InResults
	default:
		return InArguments
	}
}

// Names implements NamingSpec.
func (g *Guardrail) Names() (subjects, resources []*string) {
	pointers := func(list []string) (to []*string) {
		for i := range list {
			to = append(to, &list[i])
		}
		return to
	}
	return pointers(g.Who), slices.Concat(pointers(g.On), pointers(g.Except))
}

// References implements ReferringSpec.
func (g *Guardrail) References() []ObjectID {
	return credentialsNamed(g.Credential, g.NotifyCredential, g.NotifyURLCredential)
}

// Validate reports every error in g.
func (g *Guardrail) Validate() error {
	p := problems{noun: "guardrail"}
	p.title("description", g.Description)
	g.validateScope(&p)
	g.validateCheck(&p)
	g.validateEffect(&p)
	g.validateApproval(&p)
	return p.err()
}

func (g *Guardrail) validateScope(p *problems) {
	if len(g.On) == 0 {
		p.add("on", "is missing: use a pattern such as server/crm, or * for everything")
	}
	resources := func(field string, list []string) {
		p.resources(field, list)
		for _, text := range list {
			switch of, err := ParseResource(text); {
			case err != nil:
			case !slices.Contains(limited, of.What):
				p.add(field, "%.80q is an admin resource: use server/NAME, tool/SERVER/NAME, prompt/SERVER/NAME, resource/SERVER/URI, or *", text)
			case g.Action == ActionApprove && (of.What == PatternPrompt || of.What == PatternResource):
				p.add(field, "%.80q is not a tool, and only tool calls can be approved: use the action block", text)
			case g.Action == ActionOnce && (of.What == PatternPrompt || of.What == PatternResource):
				p.add(field, "%.80q is not a tool, and the action once applies only to tool calls", text)
			}
		}
	}
	resources("on", g.On)
	resources("except", g.Except)
	p.subjects("who", g.Who)
	p.prose("when", g.When, MaxWhen)
}

func (g *Guardrail) validateCheck(p *problems) {
	checks := []bool{g.Detects(), g.MaxSize != 0, g.Webhook != "", g.AuthZEN != "", g.Taint != ""}
	if first := slices.Index(checks, true); first >= 0 && slices.Contains(checks[first+1:], true) {
		p.add("check", "use only one of detect and patterns, max_size, webhook, authzen and taint: create a guardrail for each")
	}
	p.atMost("detect", len(g.Detect), MaxGuardrailPatterns)
	for _, name := range g.Detect {
		p.name("detect", name, MaxName)
	}
	p.atMost("patterns", len(g.Patterns), MaxGuardrailPatterns)
	for _, pattern := range g.Patterns {
		p.text("patterns", pattern, MaxGuardrailPattern, true)
	}
	if g.MaxSize != 0 && g.MaxSize < MinGuardrailSize {
		p.add("max_size", "must be at least %dB", MinGuardrailSize)
	}
	p.optionalURL("webhook", g.Webhook)
	p.optionalURL("authzen", g.AuthZEN)
	if g.Credential != "" {
		p.name("credential", g.Credential, MaxName)
	}
	p.requires("credential", g.Credential != "", g.External(), "webhook or authzen; for notifications, use notify_credential")
	p.requires("timeout", g.Timeout != 0, g.External(), "webhook or authzen")
	p.requires("may_change", g.MayChange, g.Webhook != "", "webhook")
	p.requires("qualified_ids", g.QualifiedIDs, g.AuthZEN != "", "authzen")
	p.requires("on_error", g.OnError != "", g.External() || g.Detects(), "webhook, authzen, detect or patterns")
	p.period("timeout", g.Timeout, 10*time.Millisecond, MaxCheckTimeout)
	p.oneOf("on_error", g.OnError, OnErrorBlock, OnErrorAllow)
	p.oneOf("in", g.In, InArguments, InResults, InBoth)
}

func (g *Guardrail) validateEffect(p *problems) {
	p.oneOf("action", g.Action, ActionBlock, ActionRedact, ActionTruncate, ActionApprove, ActionOnce)
	p.requires("action redact", g.Action == ActionRedact, g.Detects(), "detect or patterns; a webhook redacts with may_change")
	p.requires("action truncate", g.Action == ActionTruncate, g.MaxSize != 0, "max_size")
	p.requires("for", g.For != 0, g.Taint != "" || g.Action == ActionOnce, "taint, or the action once")
	if g.Action == ActionOnce {
		p.period("for", g.For, time.Second, MaxOnceWindow)
	} else {
		p.period("for", g.For, time.Second, MaxTaintPeriod)
	}
	if g.Taint != "" {
		p.name("taint", g.Taint, MaxName)
	}
	switch in := g.Inspects(); {
	case g.Taint != "" && g.Action != "":
		p.add("action", "cannot be used with taint: put the action in a second guardrail whose condition reads caller.taints")
	case g.Taint == "" && g.Action == "" && !g.External():
		p.add("action", "is missing: use block, redact, truncate, approve or once")
	case g.Action == ActionOnce && (g.Detects() || g.MaxSize != 0 || g.External()):
		p.add("action", "once cannot be used with a check: select the calls with on and when")
	case in != InResults && (g.Taint != "" || g.Action == ActionTruncate):
		p.add("in", "must be results for %s", cmp.Or(g.Action, "taint"))
	case in != InArguments && (g.Action == ActionApprove || g.AuthZEN != "" || !g.Detects() && g.MaxSize == 0 && g.Webhook == "" && g.Taint == ""):
		p.add("in", "must be arguments, because this guardrail decides before the call")
	}
}

func (g *Guardrail) validateApproval(p *problems) {
	set := g.By != "" || g.Approvals != 0 || g.DecideWithin != 0 || g.UseWithin != 0 || g.Notifies()
	p.requires("by, approvals, decide_within, use_within or notify", set, g.Action == ActionApprove || g.Webhook != "", "the action approve, or a webhook")
	p.oneOf("by", g.By, ByOthers, BySelf)
	if g.Approvals > MaxApprovers || g.Approvals > 1 && g.By == BySelf {
		p.add("approvals", "must be from 1 to %d, and 1 if by is self", MaxApprovers)
	}
	p.period("decide_within", g.DecideWithin, time.Second, MaxApprovalPeriod)
	p.period("use_within", g.UseWithin, time.Second, MaxApprovalPeriod)
	p.optionalURL("notify", g.Notify)
	p.oneOf("notify_format", g.NotifyFormat, NotifyWebhook, NotifySlack, NotifyTeams)
	if g.NotifyCredential != "" {
		p.name("notify_credential", g.NotifyCredential, MaxName)
	}
	if g.NotifyURLCredential != "" {
		p.name("notify_url_credential", g.NotifyURLCredential, MaxName)
	}
	hasURL := g.Notify != "" || g.NotifyURLCredential != ""
	switch {
	case g.Notify != "" && g.NotifyURLCredential != "":
		p.add("notify", "cannot be used with notify_url_credential, because the credential holds the URL")
	case g.NotifiesChat() && hasURL && g.NotifyCredential != "":
		p.add("notify_credential", "cannot be used with another URL for %s, because the credential holds the URL", g.NotifyFormat)
	}
	p.requires("notify_credential", g.NotifyCredential != "", hasURL || g.NotifiesChat(), "notify or notify_url_credential; for a secret URL, use notify_url_credential")
	p.requires("notify_format or notify_arguments", g.NotifyFormat != "" || g.NotifyArguments, g.Notifies(), "notify or notify_url_credential")
}

// requires checks that a field is set only together with the settings that it depends on.
func (p *problems) requires(label string, set, satisfied bool, what string) {
	if !set || satisfied {
		return
	}
	// A label can name several fields, or a field and its value.
	path, _, _ := strings.Cut(strings.ReplaceAll(label, ",", ""), " ")
	p.list = append(p.list, fault.FieldError{Path: path, Label: label, Problem: "requires " + what})
}

// oneOf checks that value is empty or valid.
func (p *problems) oneOf(field, value string, valid ...string) {
	if value != "" && !slices.Contains(valid, value) {
		p.add(field, "%.40q is not one of %v", value, valid)
	}
}

// period checks that d is zero or within the bounds.
func (p *problems) period(field string, d notation.Duration, least, most time.Duration) {
	if d != 0 && (d.Std() < least || d.Std() > most) {
		p.add(field, "must be from %v to %v", notation.Duration(least), notation.Duration(most))
	}
}

func (p *problems) optionalURL(field, value string) {
	if value != "" {
		p.httpURL(field, value)
	}
}
