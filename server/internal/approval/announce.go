package approval

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/redact"
	"github.com/mcpraft/mcpraft/internal/safetext"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/webhook"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// Alarm is raised on the leader while it cannot deliver a notification.
const Alarm = "approval_notification"

// Limits on notifications. A failed notification is repeated for as long as its approval is pending.
const (
	maxAnnounced      = 32 // approvals at a time
	notifyTimeout     = 5 * time.Second
	firstRetry        = time.Second // doubles with each failure
	maxRetry          = 5 * time.Minute
	maxNotifyResponse = 64 << 10
	maxSlackArguments = 2500 // bytes; a longer message is collapsed
)

// An announcement holds the notifications for one approval.
type announcement struct {
	approval   record.Approval
	arguments  []byte
	guardrails []*record.Guardrail
	err        error
}

// A retry is the state of an announcement that has failed.
type retry struct {
	at    time.Time
	pause time.Duration
	err   error
}

// Announce delivers the notifications for pending approvals at least once, until ctx is done. It runs
// on the leader.
func (a *Approvals) Announce(ctx context.Context, term raftnode.Term) error {
	defer a.c.Alarms.Clear(Alarm)
	retries := make(map[record.ApprovalID]retry)
	return repeat(ctx, a.toAnnounce, func() (next time.Time, scan time.Duration, err error) {
		var due []*announcement
		began := time.Now()
		err = a.read(ctx, raftnode.Any, func(view *fsm.View) (err error) {
			due, retries, err = a.dueAnnouncements(view, retries)
			return err
		})
		if scan = time.Since(began); err != nil {
			return next, scan, err
		}
		var crew supervise.Crew
		for _, one := range due {
			crew.Go(func() {
				for _, g := range one.guardrails {
					one.err = errors.Join(one.err, a.notify(ctx, g, one))
				}
			})
		}
		crew.Wait()
		var command fsm.PurgeApprovals
		for _, one := range due {
			id := one.approval.ID
			if pause := min(max(2*retries[id].pause, firstRetry), maxRetry); one.err != nil {
				retries[id] = retry{time.Now().Add(pause), pause, one.err}
				continue
			}
			delete(retries, id)
			command.Announced = append(command.Announced, id)
		}
		if len(command.Announced) > 0 {
			_, err = a.c.Replica.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Term: uint64(term), Command: &command})
		}
		if next = a.updateAlarm(retries); len(due) == maxAnnounced {
			next = time.Now()
		}
		return next, scan, err
	})
}

// updateAlarm reports the oldest failure, and returns the time of the next retry.
func (a *Approvals) updateAlarm(retries map[record.ApprovalID]retry) (next time.Time) {
	var oldest record.ApprovalID
	for id, r := range retries {
		if next = earliest(next, r.at); oldest == 0 || id < oldest {
			oldest = id
		}
	}
	if oldest == 0 {
		a.c.Alarms.Clear(Alarm)
	} else {
		a.c.Alarms.Raise(Alarm, fmt.Sprintf("cannot notify the approvers of %v: %s; to see what is waiting, run: mcpraft approvals ls", oldest, redact.Message(retries[oldest].err.Error())))
	}
	return next
}

// dueAnnouncements returns the announcements to attempt now, and the retries that are still needed.
func (a *Approvals) dueAnnouncements(view *fsm.View, old map[record.ApprovalID]retry) (due []*announcement, retries map[record.ApprovalID]retry, err error) {
	retries = make(map[record.ApprovalID]retry)
	for stored, err := range view.ApprovalsIn(0, record.ApprovalPending, 0) {
		if err != nil {
			return nil, old, err
		}
		if !stored.Announce || stored.StateAt(view.Meta().Timeline, Now(view)) != record.ApprovalPending {
			continue
		}
		r, failed := old[stored.ID]
		if failed {
			retries[stored.ID] = r
		}
		if len(due) == maxAnnounced || time.Now().Before(r.at) {
			continue
		}
		one := &announcement{approval: stored}
		if one.arguments, one.err = a.Arguments(view, stored.ID); one.err == nil {
			one.guardrails, one.err = notifying(view, stored.Guardrails)
		}
		due = append(due, one)
	}
	return due, retries, nil
}

// notifying returns one guardrail for each destination that the named guardrails notify.
func notifying(view *fsm.View, names []string) (list []*record.Guardrail, err error) {
	seen := make(map[[2]string]bool)
	for _, name := range names {
		o, err := view.Object(0, record.GuardrailKind, name)
		if fault.Of(err) == fault.NotFound {
			continue
		} else if err != nil {
			return nil, err
		}
		spec, err := o.Decode()
		if err != nil {
			return nil, err
		}
		g := spec.(*record.Guardrail)
		if to := [2]string{g.Notify, g.NotifyCredential}; g.Notifies() && !seen[to] {
			seen[to], list = true, append(list, g)
		}
	}
	return list, nil
}

// notify sends the notification of one guardrail. Its formats are specified in
// docs/format/guardrails.md.
func (a *Approvals) notify(ctx context.Context, g *record.Guardrail, one *announcement) (err error) {
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	var secret string
	if g.NotifyCredential != "" {
		if _, secret, err = a.c.Credential(ctx, g.NotifyCredential); err != nil {
			return err
		}
	}
	shown, link := adminapi.ApprovalOf(&one.approval), a.urlOf(one.approval.ID)
	if g.NotifyArguments {
		shown.Arguments = string(one.arguments)
	}
	address, header, body := g.Notify, http.Header{}, []byte(nil)
	if g.NotifyFormat == record.NotifySlack {
		if body = slackMessage(&shown, link); secret != "" {
			address = secret
		}
	} else {
		body = webhookMessage(&shown, link)
		if header, err = webhook.Sign(secret, shown.ID, time.Now(), body); err != nil {
			return err
		}
	}
	_, err = webhook.Post(ctx, a.c.Transport, address, header, body, maxNotifyResponse)
	return err
}

func webhookMessage(shown *adminapi.Approval, link string) []byte {
	body, _ := mcp.Marshal(struct { // strings and numbers always encode
		Version int                `json:"version"`
		Type    string             `json:"type"`
		URL     string             `json:"url"`
		Data    *adminapi.Approval `json:"data"`
	}{1, "approval.requested", link, shown})
	return body
}

// slackEscaper keeps untrusted text from becoming a mention, a link or the end of a code span.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "`", `\u0060`)

func slackMessage(shown *adminapi.Approval, link string) []byte {
	code := func(text string) string { return "`" + slackEscaper.Replace(safetext.Escape(text)) + "`" }
	text := fmt.Sprintf("%s asks to call %s on %s. Review <%s|%s>.", code(shown.User.Subject), code(shown.Tool), code(shown.Server), link, shown.ID)
	if len(shown.Arguments) > maxSlackArguments {
		text += " The arguments are too long to show here."
	} else if shown.Arguments != "" {
		text += " Arguments: " + code(string(safetext.VisibleJSON([]byte(shown.Arguments))))
	}
	return mcp.WithField([]byte(`{"unfurl_links":false}`), mcp.Quote(text), "text")
}
