package dispatch

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestOnlyWebhooksAreDeniedAmongMethodsThatMentionEvents(t *testing.T) {
	for _, c := range []struct {
		method, params string
		denied         bool
	}{
		{"events.list", `{}`, false},
		{"eventsPoll", `{}`, false},
		{"events/subscribers/list", `{}`, false},
		{"shop/preventShipment", `{"delivery":"express"}`, false},
		{"calendar/events/create", `{"delivery":{"by":"email"}}`, false},
		{mcp.EventsStream, `{"delivery":{"mode":"push"}}`, false},

		{"Events/Poll", `{}`, true},
		{"events.subscribe", `{}`, true},
		{"events/subscribe/register", `{}`, true},
		{"events%2Fsubscribe", `{}`, true},
		{"events/subscribers/add", `{"delivery":{"URL":"a.example"}}`, true},
		{"vendor/events/watch", `{"Delivery":"https://a.example"}`, true},
		{mcp.EventsStream, `{"delivery":{"mode":"Webhook"}}`, true},
		{mcp.EventsPoll, `{"delivery":{"mode":"web\u0068ook"}}`, true},
	} {
		m := mcp.Request(mcp.NumberID(1), c.method, []byte(c.params))
		if denied := CheckShape(m) != nil || requestsWebhook(m); denied != c.denied {
			t.Errorf("%s %s: denied is %t", c.method, c.params, denied)
		}
	}
}
