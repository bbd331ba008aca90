package record

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on approvals.
const (
	MaxApprovalArguments = 64 << 10                    // in bytes, before sealing
	MaxSealedArguments   = MaxApprovalArguments + 1024 // leaves room for the seal

	// DenialPeriod is how long a denial answers identical calls, so that a model that repeats a call
	// does not ask the approvers again.
	DenialPeriod = 10 * time.Minute
)

// An ApprovalID numbers the approvals of a cluster in ascending order. Its text form is "a-17".
type ApprovalID uint64

func (id ApprovalID) String() string { return "a-" + strconv.FormatUint(uint64(id), 10) }

// ParseApprovalID parses the text form of an ApprovalID.
func ParseApprovalID(text string) (ApprovalID, error) {
	n, _ := strconv.ParseUint(strings.TrimPrefix(text, "a-"), 10, 64)
	if id := ApprovalID(n); n != 0 && id.String() == text {
		return id, nil
	}
	return 0, fault.New(fault.Invalid, "invalid approval ID %.40q: must have the form a-17", text).WithHint("to see the IDs, run: mcpraft approvals ls")
}

// An ApprovalState is a stage in the life of an Approval:
//
//	pending -> approved -> used
//	pending, approved -> denied, expired, canceled
//	used -> approved, if the call was never sent
type ApprovalState uint8

// The states of an Approval. The numbers are stored.
const (
	ApprovalPending ApprovalState = iota + 1
	ApprovalApproved
	ApprovalUsed
	ApprovalDenied
	ApprovalExpired
	ApprovalCanceled // the cluster was restored, or the upstream or a guardrail changed
)

var approvalStates = []string{"", "pending", "approved", "used", "denied", "expired", "canceled"}

func (s ApprovalState) String() string {
	if int(s) < len(approvalStates) {
		return approvalStates[s]
	}
	return "state " + strconv.Itoa(int(s))
}

// ParseApprovalState parses the name of an ApprovalState.
func ParseApprovalState(text string) (ApprovalState, error) {
	if i := slices.Index(approvalStates, text); i > 0 {
		return ApprovalState(i), nil
	}
	return 0, fault.InvalidValue("state", "%.40q: must be one of %s", text, strings.Join(approvalStates[1:], ", "))
}

// Active reports whether an approval in state s can still lead to a call.
func (s ApprovalState) Active() bool { return s == ApprovalPending || s == ApprovalApproved }

// A Party is a principal that requests or decides an approval.
type Party struct {
	Principal Principal   `cbor:"1,keyasint" merge:"merged"`
	Creators  []Principal `cbor:"2,keyasint,omitempty" merge:"merged"` // of its API token; see Token.Creators
}

// controls reports whether other could be p, or hold an API token that p has created.
func (p Party) controls(other Party) bool {
	return p.Principal == other.Principal || slices.Contains(other.Creators, p.Principal)
}

// SharesUser reports whether one user of an identity provider is behind both parties, directly or
// as the creator of an API token. A token that creates tokens does not count as a user, because
// the first administrator's token is an ancestor of every token.
func (p Party) SharesUser(other Party) bool {
	return p.Principal == other.Principal || slices.ContainsFunc(append([]Principal{p.Principal}, p.Creators...), func(user Principal) bool {
		return user.Issuer != TokenIssuer && user.Issuer != NodeIssuer && Party{Principal: user}.controls(other)
	})
}

// IndependentOf reports whether p counts as a second person next to earlier.
func (p Party) IndependentOf(earlier Party) bool {
	return !earlier.controls(p) && !p.SharesUser(earlier)
}

func (p *problems) party(field string, v Party) {
	p.principal(field, v.Principal)
	p.atMost(field+".creators", len(v.Creators), MaxTokenCreators)
	for _, creator := range v.Creators {
		p.principal(field+".creators", creator)
	}
}

// A Decision is one party's response to an approval request.
type Decision struct {
	By     Party   `cbor:"1,keyasint" merge:"merged"`
	Allow  bool    `cbor:"2,keyasint,omitempty" merge:"merged"`
	Reason string  `cbor:"3,keyasint,omitempty" merge:"merged"`
	At     LogTime `cbor:"4,keyasint,omitempty" merge:"merged"` // set when applied
}

// Validate reports every error in d.
func (d *Decision) Validate() error {
	p := problems{noun: "decision"}
	p.party("by", d.By)
	p.text("reason", d.Reason, MaxReason, false)
	return p.err()
}

// An Approval is the permission to send one tool call at most once. Its arguments are stored
// separately, in ApprovalArguments.
type Approval struct {
	Binding      ID       `cbor:"1,keyasint" merge:"merged"` // keyed hash of everything that identifies the call
	Requester    Party    `cbor:"2,keyasint" merge:"merged"`
	Client       string   `cbor:"3,keyasint,omitempty" merge:"merged"`
	Server       string   `cbor:"4,keyasint" merge:"merged"`
	Tool         string   `cbor:"5,keyasint" merge:"merged"` // name at the upstream
	Guardrails   []string `cbor:"6,keyasint" merge:"merged"`
	Needed       uint32   `cbor:"7,keyasint,omitempty" merge:"merged"`  // approvers other than the requester
	Self         bool     `cbor:"8,keyasint,omitempty" merge:"merged"`  // the requester must confirm
	DecideWithin uint64   `cbor:"9,keyasint" merge:"merged"`            // in ms
	UseWithin    uint64   `cbor:"10,keyasint" merge:"merged"`           // in ms
	Announce     bool     `cbor:"11,keyasint,omitempty" merge:"merged"` // notifications have yet to be delivered

	// The remaining fields are set when a command is applied.
	ID        ApprovalID    `cbor:"12,keyasint,omitempty" merge:"merged"`
	Timeline  Timeline      `cbor:"13,keyasint,omitzero" merge:"merged"`
	State     ApprovalState `cbor:"14,keyasint,omitempty" merge:"merged"`
	Decisions []Decision    `cbor:"15,keyasint,omitempty" merge:"merged"`
	Round     uint32        `cbor:"16,keyasint,omitempty" merge:"merged"` // requests sent; above 1 if the upstream asked for input
	UsedBy    ID            `cbor:"17,keyasint,omitzero" merge:"merged"`  // identifies the attempt that used the latest round
	Created   LogTime       `cbor:"18,keyasint,omitempty" merge:"merged"`
	Updated   LogTime       `cbor:"19,keyasint,omitempty" merge:"merged"`
	Expires   LogTime       `cbor:"20,keyasint,omitempty" merge:"merged"` // deadline for the decision, then for the call
	SentAt    LogTime       `cbor:"21,keyasint,omitempty" merge:"merged"` // when an identical call was last sent, before this request

	Holder Holder `cbor:"22,keyasint,omitzero" merge:"merged"` // of the requester, unless its creators imply it
}

// StateAt returns the state of a, taking into account that it may have expired. A restore starts a
// new timeline, so that an approval that was used after the backup does not return.
func (a *Approval) StateAt(timeline Timeline, now LogTime) ApprovalState {
	switch {
	case !a.State.Active():
		return a.State
	case a.Timeline != timeline:
		return ApprovalCanceled
	case a.Expires <= now:
		return ApprovalExpired
	default:
		return a.State
	}
}

// Answers reports whether a call with the binding of a gets a as its response, instead of a new
// approval.
func (a *Approval) Answers(timeline Timeline, now LogTime) bool {
	return a.StateAt(timeline, now).Active() || a.State == ApprovalDenied && now < a.Updated.Add(DenialPeriod)
}

// Missing returns how many approvers have yet to allow a, and whether the requester has yet to
// confirm it.
func (a *Approval) Missing() (approvers uint32, confirmation bool) {
	approvers, confirmation = a.Needed, a.Self
	for _, d := range a.Decisions {
		switch {
		case !d.Allow:
		case d.By.Principal == a.Requester.Principal:
			confirmation = false
		case approvers > 0:
			approvers--
		}
	}
	return approvers, confirmation
}

// Resource returns the pattern on which approvers need their permissions.
func (a *Approval) Resource() Pattern {
	return Pattern{What: PatternTool, Server: a.Server, Name: a.Tool}
}

// Validate reports every error in a.
func (a *Approval) Validate() error {
	p := problems{noun: "approval"}
	if a.Binding.IsZero() {
		p.missing("binding")
	}
	p.party("requester", a.Requester)
	p.text("client", a.Client, MaxClientID, false)
	p.text("server", a.Server, MaxAlias, true)
	p.text("tool", a.Tool, MaxItemName, true)
	p.count("guardrails", len(a.Guardrails), int(GuardrailKind.Max))
	for _, name := range a.Guardrails {
		p.name("guardrails", name, MaxName)
	}
	if a.Needed > MaxApprovers || a.Needed == 0 && !a.Self {
		p.add("needed", "must be from 1 to %d, or 0 if the requester confirms", MaxApprovers)
	}
	if min(a.DecideWithin, a.UseWithin) == 0 || max(a.DecideWithin, a.UseWithin) > uint64(MaxApprovalPeriod.Milliseconds()) {
		p.add("decide_within", "and use_within must be from 1 ms to 7 days")
	}
	return p.err()
}

// ApprovalArguments holds the arguments of an Approval, sealed for PurposeApproval.
type ApprovalArguments struct {
	ID      ApprovalID `cbor:"1,keyasint"`
	Binding ID         `cbor:"2,keyasint"`
	Sealed  []byte     `cbor:"3,keyasint"`
}

// Validate reports every error in a.
func (a *ApprovalArguments) Validate() error {
	p := problems{noun: "approval"}
	p.count("arguments", len(a.Sealed), MaxSealedArguments)
	return p.err()
}
