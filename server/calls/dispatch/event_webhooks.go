package dispatch

import (
	"bytes"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A server posts the events of a webhook subscription directly to the subscriber's URL, for as long as it
// chooses. No role, guardrail or revocation applies to them. Webhooks are therefore hidden and denied, unless
// an administrator has allowed them for the upstream.

// allowsWebhooks is false if the record of the upstream cannot be read.
func (d *Dispatcher) allowsWebhooks(server string) bool {
	u, err := d.lookup(server)
	return err == nil && u.EventWebhooks
}

// eventSettings hides events from a client that is not allowed to use them. It omits listChanged, because the
// gateway does not relay that notification. No other setting is defined, so any of them could offer webhooks.
func (d *Dispatcher) eventSettings(q *exchange.Request, settings []byte) []byte {
	switch {
	case settings[0] != '{' || !d.canUseAll(q, q.Alias):
		return nil
	case d.allowsWebhooks(q.Alias):
		return mcp.WithoutField(settings, "listChanged")
	default:
		return []byte("{}")
	}
}

// checkDelivery denies a message whose events the gateway would not relay.
func (d *Dispatcher) checkDelivery(t *Target) error {
	if t.request.Method() == mcp.EventsStream && t.of.Request.JSONOnly {
		return mcp.InvalidRequest("cannot stream events to a client that accepts only JSON; accept text/event-stream, or use %s", mcp.EventsPoll)
	}
	if !requestsWebhook(t.request) || d.allowsWebhooks(t.server) {
		return nil
	}
	return exchange.Deny(exchange.DeniedHidden, &mcp.Error{
		Code:  mcp.CodeEventsUnsupported,
		Cause: callcause.Denied,
		Message: "cannot subscribe by webhook: those events would bypass this gateway; use " + mcp.EventsPoll + " or " + mcp.EventsStream +
			", or ask an administrator to run: mcpraft upstreams set " + t.server + " --event-webhooks",
		Data: []byte(`{"feature":"deliveryMode","value":"webhook"}`),
	})
}

// requestsWebhook reports whether a lenient server could take m for a webhook subscription: its method starts with
// events/subscribe in any spelling, or mentions events and has a delivery target. A method about subscribers needs
// such a target too. Ending a subscription stays possible after webhooks are turned off.
func requestsWebhook(m *mcp.Message) bool {
	method := folded(m.Method())
	if unescaped, err := url.PathUnescape(m.Method()); err == nil {
		method = folded(unescaped)
	}
	switch {
	case strings.HasPrefix(method, "eventssubscribe") && !strings.Contains(strings.ToLower(m.Method()), "subscriber"):
		return true
	case !strings.Contains(method, "events"), m.Method() == mcp.EventsUnsubscribe:
		return false
	}
	for member := range strictjson.Members(m.Params()) {
		if name, _ := mcp.Text(member.Name); folded(name) == "delivery" && canNameTarget(member.Value) {
			return true
		}
	}
	return false
}

// canNameTarget reports whether a JSON value mentions a webhook or a URL, or has an escape that could hide one.
func canNameTarget(value []byte) bool {
	value = bytes.ToLower(value)
	return bytes.ContainsAny(value, `/\`) || bytes.Contains(value, []byte("webhook")) || bytes.Contains(value, []byte("url"))
}

// filterEventTypes leaves only the delivery modes that the gateway relays in a response to events/list, and removes
// the event types that have none of them.
func (d *Dispatcher) filterEventTypes(t *Target, answer *mcp.Message) *mcp.Message {
	if answer.Err() != nil || d.allowsWebhooks(t.server) {
		return answer
	}
	return answer.WithResult(mcp.RewriteList(answer.Result(), "events", func(eventType []byte) []byte {
		eventType = mcp.RewriteList(eventType, "delivery", func(mode []byte) []byte {
			if name, _ := mcp.Text(mode); name != "poll" && name != "push" {
				return nil
			}
			return mode
		})
		if modes := mcp.Field(eventType, "delivery"); !bytes.HasPrefix(modes, []byte("[")) || !bytes.Contains(modes, []byte(`"`)) {
			return nil
		}
		return eventType
	}))
}
