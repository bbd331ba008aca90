package approval

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/logdate"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/webhook"
)

// The formats in this file are specified in docs/format/guardrails.md.

const (
	notifyTimeout     = 5 * time.Second
	maxNotifyResponse = 64 << 10
	maxChatArguments  = 2500 // bytes; Slack collapses a longer message
)

// addressOf returns the URL that g notifies, which can be a secret.
func (a *Approvals) addressOf(ctx context.Context, g *record.Guardrail) (string, error) {
	name, _ := g.NotifyCredentials()
	if name == "" {
		return g.Notify, nil
	}
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	_, address, err := a.credential(ctx, name)
	return address, err
}

// notify sends one notification.
func (a *Approvals) notify(ctx context.Context, to *receiver, stored *record.Approval) error {
	if to.err != nil {
		return to.err
	}
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	shown, link := adminapi.ApprovalOf(stored), a.users.Link(stored.ID)
	var id, secret string
	err := a.read(ctx, raftnode.Any, func(view *fsm.View) error {
		// Receivers drop repeated IDs, and two clusters can be restored from one backup.
		id = fmt.Sprintf("%s_%v_%v", shown.ID, view.Meta().ClusterID, view.Meta().Timeline)
		shown = logdate.Convert(view.Meta().ClockOffsets, shown)
		shown.Names = a.users.Names(view, stored.Requester.Principal, stored.Client)
		if !to.NotifyArguments {
			return nil
		}
		arguments, err := a.Arguments(view, stored.ID)
		shown.Arguments = string(arguments)
		return err
	})
	if _, name := to.NotifyCredentials(); err == nil && name != "" {
		_, secret, err = a.credential(ctx, name)
	}
	if err != nil {
		return err
	}
	header, body := http.Header{}, []byte(nil)
	switch to.NotifyFormat {
	case record.NotifySlack:
		body = slackMessage(&shown, link)
	case record.NotifyTeams:
		body = teamsMessage(&shown, link)
	default:
		body = webhookMessage(&shown, link)
		if header, err = webhook.Sign(secret, id, time.Now(), body); err != nil {
			return err
		}
	}
	if _, err = webhook.Post(ctx, a.transport, to.address, header, body, maxNotifyResponse); errors.Is(err, webhook.ErrTooLarge) {
		return nil // the status confirms the delivery
	}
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

// requester returns the name of the user of an approval, and of the client if it has a name.
func requester(shown *adminapi.Approval) string {
	name := cmp.Or(shown.Names.User(shown.User), shown.User.Subject)
	if client := shown.Names.Client(shown.Client); client != shown.Client {
		name += " with " + client
	}
	return name
}

// slackEscaper keeps untrusted text from becoming a mention, a link or the end of a code span.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "`", `\u0060`)

func slackMessage(shown *adminapi.Approval, link string) []byte {
	code := func(text string) string { return "`" + slackEscaper.Replace(safetext.Escape(text)) + "`" }
	text := fmt.Sprintf("%s asks to call %s on %s. Review <%s|%s>.", code(requester(shown)), code(shown.Tool), code(shown.Server), link, shown.ID)
	if len(shown.Arguments) > maxChatArguments {
		text += " The arguments are too long to show here."
	} else if shown.Arguments != "" {
		text += " Arguments: " + code(string(safetext.VisibleJSON([]byte(shown.Arguments))))
	}
	return mcp.WithField([]byte(`{"unfurl_links":false}`), mcp.Quote(text), "text")
}

// teamsEscaper keeps untrusted text from becoming a mention or a date function.
var teamsEscaper = strings.NewReplacer("<", `\u003c`, "{{", `\u007b\u007b`)

// teamsMessage returns an Adaptive Card. Its text is in TextRun elements, which do not render Markdown.
func teamsMessage(shown *adminapi.Approval, link string) []byte {
	paragraph := func(text string) []byte {
		return fmt.Appendf(nil, `{"type":"RichTextBlock","inlines":[{"type":"TextRun","text":%s}]}`, mcp.Quote(teamsEscaper.Replace(safetext.Escape(text))))
	}
	body := [][]byte{paragraph(fmt.Sprintf("%s asks to call %s on %s.", requester(shown), shown.Tool, shown.Server))}
	if len(shown.Arguments) > maxChatArguments {
		body = append(body, paragraph("The arguments are too long to show here."))
	} else if shown.Arguments != "" {
		body = append(body, paragraph("Arguments: "+string(safetext.VisibleJSON([]byte(shown.Arguments)))))
	}
	return fmt.Appendf(nil, `{"type":"message","attachments":[{"contentType":"application/vnd.microsoft.card.adaptive","contentUrl":null,"content":{`+
		`"$schema":"http://adaptivecards.io/schemas/adaptive-card.json","type":"AdaptiveCard","version":"1.2",`+
		`"body":%s,"actions":[{"type":"Action.OpenUrl","title":%s,"url":%s}]}}]}`, mcp.Array(body), mcp.Quote("Review "+shown.ID), mcp.Quote(link))
}
