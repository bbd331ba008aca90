package approval

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const timeLayout = "2006-01-02 15:04:05 UTC"

// A Held is the error for a call whose approval is pending or has ended. Its text is for the client.
type Held struct {
	record.Approval
	Arguments []byte

	url     string              // see confirmationLink
	offsets record.ClockOffsets // of the state that Approval is from
}

// Deadline returns when the approval expires.
func (h *Held) Deadline() time.Time { return h.offsets.Date(h.Expires).Time() }

// AwaitsRequester reports whether the requester has yet to confirm the call.
func (h *Held) AwaitsRequester() bool {
	_, confirmation := h.Missing()
	return h.State == record.ApprovalPending && confirmation
}

func (h *Held) Error() string {
	sent := h.SentAt
	if h.State == record.ApprovalUsed {
		sent = h.Updated
	}
	if sent == 0 {
		return "Not executed. " + h.explain()
	}
	// The client may have missed that call's response, and its model cannot tell the two calls apart.
	return "An identical call was sent at " + h.offsets.Date(sent).Time().Format(timeLayout) + " and may have run. This call was not sent. " + h.explain()
}

// explain returns the state of the approval and the client's next step.
func (h *Held) explain() string {
	const again = "Call again with the same arguments."
	switch until := h.Deadline().Format(timeLayout); {
	case h.AwaitsRequester():
		return fmt.Sprintf("Approval %v is pending until %s. %s %s", h.ID, until, h.howToConfirm(), again)
	case h.State == record.ApprovalPending:
		return fmt.Sprintf("Approval %v is pending until %s. %s", h.ID, until, again)
	case h.State == record.ApprovalApproved:
		return fmt.Sprintf("Approval %v was given, and is valid until %s. %s", h.ID, until, again)
	case h.State == record.ApprovalDenied && h.reason() != "":
		return fmt.Sprintf("Approval %v was denied: %s. Do not repeat this call.", h.ID, h.reason())
	case h.State == record.ApprovalDenied:
		return fmt.Sprintf("Approval %v was denied. Do not repeat this call.", h.ID)
	case h.State == record.ApprovalUsed:
		return fmt.Sprintf("An identical call has used approval %v. Calling again requests a new approval.", h.ID)
	case h.State == record.ApprovalCanceled:
		return fmt.Sprintf("Approval %v was canceled, because the gateway's configuration changed. Calling again requests a new approval.", h.ID)
	default:
		return fmt.Sprintf("Approval %v has expired. Calling again requests a new approval.", h.ID)
	}
}

func (h *Held) howToConfirm() string {
	if h.url == "" {
		return "With an API token, the user can confirm the call only in a client that supports elicitation. Ask the user to use such a client, or to contact an administrator."
	}
	return "Ask the user to confirm the call at " + h.url + "."
}

// CallCause implements callcause.Error.
func (h *Held) CallCause() string {
	switch {
	case h.AwaitsRequester():
		return callcause.AwaitingConfirmation
	case h.State.Active():
		return callcause.AwaitingApproval
	case h.State == record.ApprovalDenied:
		return callcause.ApprovalDenied
	case h.State == record.ApprovalUsed:
		return callcause.ApprovalUsed
	case h.State == record.ApprovalCanceled:
		return callcause.ApprovalCanceled
	default:
		return callcause.ApprovalExpired
	}
}

// Status returns the status message of a task that waits for the approval.
func (h *Held) Status() string {
	status := fmt.Sprintf("Waiting for approval %v until %s.", h.ID, h.Deadline().Format(timeLayout))
	if h.AwaitsRequester() {
		status += " " + h.howToConfirm()
	}
	return status
}

// UsableFor returns how long the approval can still be decided and then used, at most.
func (h *Held) UsableFor() time.Duration {
	return max(time.Until(h.Deadline()), 0) + time.Duration(h.UseWithin)*time.Millisecond
}

func (h *Held) reason() string {
	if n := len(h.Decisions); n > 0 && !h.Decisions[n-1].Allow {
		return safetext.Escape(h.Decisions[n-1].Reason)
	}
	return ""
}

// Meta returns the value for mcp.MetaApproval.
func (h *Held) Meta() []byte {
	meta := struct {
		ID      string `json:"id"`
		State   string `json:"state"`
		Expires string `json:"expires,omitzero"`
		Reason  string `json:"reason,omitzero"`
		URL     string `json:"url,omitzero"`
	}{ID: h.ID.String(), State: h.State.String(), Reason: h.reason()}
	if h.State.Active() {
		meta.Expires = h.Deadline().Format("2006-01-02T15:04:05Z")
	}
	if h.AwaitsRequester() {
		meta.URL = h.url
	}
	text, _ := mcp.Marshal(meta) // strings always encode
	return text
}

// Elicitation returns the params of an elicitation that asks the requester to confirm the call. The
// form has a field, because some clients accept an empty form without asking.
func (h *Held) Elicitation() []byte {
	message := fmt.Sprintf("Allow this call of %s on %s?\n\n%s", safetext.Escape(h.Tool), h.Server, indented(h.Arguments))
	if h.SentAt != 0 {
		message += "\n\nAn identical call was sent at " + h.offsets.Date(h.SentAt).Time().Format(timeLayout) + "."
	}
	const form = `{"requestedSchema":{"type":"object","properties":{"allow":{"type":"boolean","title":"Allow this call"}},"required":["allow"]}}`
	return mcp.WithField([]byte(form), mcp.Quote(message), "message")
}

// Confirmation interprets the result of an Elicitation. decided is false if the user dismissed the
// form.
func Confirmation(result []byte) (allow, decided bool) {
	action, _ := mcp.Text(mcp.Field(result, "action"))
	value := string(mcp.Field(result, "content", "allow"))
	allow = action == "accept" && value == "true"
	return allow, allow || action == "decline" || action == "accept" && value == "false"
}

// indented returns arguments for display, with invisible characters escaped.
func indented(arguments []byte) []byte {
	var out bytes.Buffer
	if json.Indent(&out, arguments, "", "  ") != nil || out.Len() > 2*record.MaxApprovalArguments { // deep nesting
		return safetext.VisibleJSON(arguments)
	}
	return safetext.VisibleJSON(out.Bytes())
}
