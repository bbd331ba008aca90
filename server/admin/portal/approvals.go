package portal

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/logdate"
	"github.com/mcpraft/mcpraft/server/policy/approval"
)

const (
	approvalsPerPage = 10
	maxOwnApprovals  = 20
)

// An Approver runs the admin API's operations for one user, so that the portal has no rules of its own
// about who can decide. See admin.Approver.
type Approver interface {
	Awaited(ctx context.Context, view *fsm.View) (ids []string, err error)
	Get(ctx context.Context, id string) (adminapi.Approval, error)
	Decide(ctx context.Context, id string, d adminapi.DecisionSpec) error
}

// ApprovalPath returns the path of an approval's page, below the public URL.
func ApprovalPath(id record.ApprovalID) string { return root + "/-/approvals/" + id.String() }

// approvalAt returns the ID of the approval that a page shows, or "".
func approvalAt(page string) string {
	_, id, _ := strings.Cut(page, "-/approvals/")
	return id
}

// consoleLink returns the console's URL for the approval on a page, or "". It reveals the admin address
// only if the admin API recognizes the credentials.
func (v *visit) consoleLink(credentials, page string) string {
	id := approvalAt(page)
	if id == "" || v.c.Node == nil {
		return ""
	}
	if _, err := v.auth.AuthenticateAdmin(v.r.Context(), credentials); err != nil {
		return ""
	}
	return v.c.Node.ConsoleLink(id)
}

func (v *visit) approver() Approver { return v.c.Node.Approver(v.session.Credentials, v.request) }

// approvals is the data of the Approvals tab.
type approvals struct {
	Calls []heldCall
	Own   []heldCall // the user's requests, newest first
	One   bool       // Calls has the one approval that the URL names
	Pager pager
}

// A heldCall shows an approval. A requester sees only the fields that summaryOf sets.
type heldCall struct {
	ID, Tool, Detail, Exact, Note string
	Status                        badge

	From, Client, Guardrails string
	Arguments                string
	Repeated                 string // when an identical call was sent, or ""
	Decisions                []string
	Binding                  string // set if the user can decide
	Withdraws                bool   // with Binding: the call is already allowed
	Reason, Problem          string // a reason that the user has to correct, and why
}

func (v *visit) fillApprovals(p *page, id string) error {
	own, err := v.ownApprovals()
	if err != nil {
		return err
	}
	a := &approvals{Own: own[:min(len(own), maxOwnApprovals)], One: id != ""}
	p.Title, p.Portal.Approvals = "Approvals", a
	ids := []string{id}
	if !a.One {
		ids, a.Pager = paginate(v.r, p.Portal.Awaited, approvalsPerPage)
	}
	for _, id := range ids {
		awaited := slices.Contains(p.Portal.Awaited, id)
		i := slices.IndexFunc(own, func(c heldCall) bool { return c.ID == id })
		if i >= 0 && !awaited {
			a.Calls = append(a.Calls, own[i])
			continue
		}
		found, err := v.approver().Get(v.r.Context(), id)
		if kind := fault.Of(err); kind == fault.Forbidden || kind == fault.NotFound {
			return fault.New(fault.NotFound, "approval %s does not exist, or you are not one of its approvers", id).
				WithHint("check that you are signed in as the right user. A token that is only for MCP cannot decide approvals")
		} else if err != nil {
			return err
		}
		details := v.detailsOf(&found, awaited)
		if i >= 0 {
			details.Tool = own[i].Tool
		}
		a.Calls = append(a.Calls, details)
	}
	return nil
}

// ownApprovals returns the user's requests, newest first.
func (v *visit) ownApprovals() (own []heldCall, err error) {
	err = v.read(func(view *fsm.View) error {
		for a, err := range view.Approvals(0, 0) {
			if err != nil {
				return err
			}
			if approval.IsOwn(&v.caller, &a) {
				a.State = a.StateAt(view.Meta().Timeline, approval.TimeIn(view, v.replica.Now()))
				c := summaryOf(new(logdate.Convert(view.Meta().ClockOffsets, adminapi.ApprovalOf(&a))))
				c.Tool = safetext.Escape(v.toolName(view, a.Server, a.Tool))
				if _, unconfirmed := a.Missing(); unconfirmed && a.State == record.ApprovalPending && a.Requester.Principal.Issuer == record.TokenIssuer {
					c.Note = "An API token cannot confirm a call here. Repeat the call in a client that asks for confirmation (MCP elicitation), or ask an administrator."
				}
				own = append(own, c)
			}
		}
		return nil
	})
	slices.Reverse(own)
	return own, err
}

func summaryOf(a *adminapi.Approval) heldCall {
	created := a.Created.Time()
	c := heldCall{ID: a.ID, Tool: safetext.Escape(a.Server + "__" + a.Tool), Detail: "Requested " + ago(created), Exact: exact(created)}
	switch a.State {
	case record.ApprovalPending.String():
		c.Status, c.Note = badge{timeLeft(a.Expires.Time()), "warn", "clock"}, "Waiting for "+count(int(a.Missing), "approver")+"."
		if a.AwaitsConfirm {
			c.Note = "The requester has to confirm this call in the client, or here after signing in through the identity provider."
		}
	case record.ApprovalApproved.String():
		c.Status, c.Note = badge{"Allowed", "ok", "ok"}, "If the client is no longer waiting, it has to repeat the call before "+exact(a.Expires.Time())+"."
	case record.ApprovalUsed.String():
		c.Status, c.Note = badge{"Allowed", "ok", "ok"}, "The call was sent."
	case record.ApprovalDenied.String():
		c.Status, c.Note = badge{"Denied", "bad", "bad"}, "The call was not sent."
		if n := len(a.Decisions); n > 0 && a.Decisions[n-1].Reason != "" {
			c.Note += " Reason: " + safetext.Escape(a.Decisions[n-1].Reason)
		}
	default:
		c.Status, c.Note = badge{sentence(a.State), "", "off"}, "The call was not sent."
	}
	return c
}

func (v *visit) detailsOf(a *adminapi.Approval, awaited bool) heldCall {
	name := func(p adminapi.Principal) string {
		return safetext.Escape(cmp.Or(a.Names.User(p), v.userID(record.Principal(p))))
	}
	c := summaryOf(a)
	c.From, c.Client = name(a.User), safetext.Escape(a.Names.Client(a.Client))
	c.Guardrails, c.Arguments = strings.Join(a.Guardrails, ", "), readableJSON(a.Arguments)
	if a.IdenticalSent != 0 {
		c.Repeated = ago(a.IdenticalSent.Time())
	}
	for _, d := range a.Decisions {
		verb := "Denied by "
		if d.Allow {
			verb = "Allowed by "
		}
		c.Decisions = append(c.Decisions, verb+name(d.By))
	}
	if awaited {
		c.Binding, c.Note = a.Binding, "An approval covers this exact call, once."
	} else if a.State == record.ApprovalApproved.String() && slices.Contains(a.Choices, adminapi.DecisionDeny) {
		c.Binding, c.Withdraws = a.Binding, true
	}
	if c.Reason = v.r.PostFormValue("reason"); len(c.Reason) > record.MaxReason {
		excess := c.Reason[len(safetext.Truncate(c.Reason, record.MaxReason, "")):]
		c.Problem = "The reason is too long. Remove at least " + count(utf8.RuneCountInString(excess), "character") + "."
	}
	return c
}

// decide handles the form of an approval.
func (v *visit) decide(id string) error {
	if err := v.checkForm(); err != nil {
		return err
	}
	v.retry = "-/approvals/" + id
	d := adminapi.DecisionSpec{Decision: v.r.PostFormValue("decision"), Reason: v.r.PostFormValue("reason"), Binding: v.r.PostFormValue("binding")}
	if d.Binding == "" { // after a restore, the ID could belong to another call
		return fault.New(fault.Invalid, "this form does not identify the call").WithHint("reload the approval and try again")
	}
	if len(d.Reason) > record.MaxReason {
		return v.showTab(approvalsTab, id) // detailsOf marks the field
	}
	if e := fault.As(v.approver().Decide(v.r.Context(), id, d)); e != nil { // its hint is for the CLI
		return fault.New(e.Kind, "%s", e.Message).WithHint("open the approval again to see its current state")
	}
	return v.redirect(v.pageOf(v.retry))
}
