package policy

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A delivery describes how the subscriber, a third user, requests the upstream's events after the calls. The
// subscriber has the route of the plan, and the guardrails of the whole server apply to it.
type delivery struct {
	method         string // "" if there is no subscriber
	onlyTools      bool   // the subscriber's role does not cover the whole server
	allowsWebhooks bool
}

const (
	byPoll    = "events/poll"
	byPush    = "events/stream"
	byWebhook = "events/subscribe"
)

var deliveries = table[delivery]{
	{20, "none", delivery{}},
	{5, "poll", delivery{method: byPoll}},
	{8, "push", delivery{method: byPush}},
	{1, "poll without a role", delivery{method: byPoll, onlyTools: true}},
	{1, "push without a role", delivery{method: byPush, onlyTools: true}},
	{2, "webhook", delivery{method: byWebhook}},
	{1, "allowed webhook", delivery{method: byWebhook, allowsWebhooks: true}},
	{1, "allowed webhook without a role", delivery{method: byWebhook, onlyTools: true, allowsWebhooks: true}},
}

const (
	harmlessEvent = "a harmless event"
	pushInterval  = 500 * time.Millisecond
	pushes        = 20 // the stream outlasts the revocation
)

func (s *scenario) addSubscriber(change *adminapi.AccessChange) {
	if s.delivery.method != "" {
		s.subscriber = s.newUser(s.plan, s.alias, "(for the subscriber)")
		change.Grants = append(change.Grants, adminapi.GrantSpec{Subject: s.subscriber.subject(), HeldRole: s.subscriberRole()})
	}
}

func (s *scenario) subscriberRole() adminapi.HeldRole {
	if s.delivery.onlyTools {
		return adminapi.HeldRole{Role: "user", On: []string{s.expand("tool/SERVER/*")}}
	}
	return adminapi.HeldRole{Role: "user", On: []string{s.expand("server/SERVER")}}
}

// subscribe requests the events. It revokes the subscriber's role while a stream is open.
func (s *scenario) subscribe() {
	u := s.subscriber
	if u == nil {
		return
	}
	conn := &connection{scenario: u, kind: s.client, path: s.expand("/servers/SERVER/mcp")}
	conn.receive = func(_ *connection, m message) { u.record(clientReceived, m.text) }
	conn.open()
	params := object{"name": "changed", "arguments": s.arguments()}
	if s.delivery.method == byWebhook {
		params["delivery"] = object{"mode": "webhook", "url": "https://subscriber.example"}
	}
	ctx, cancel := context.WithTimeout(s.ctx, pushes*pushInterval)
	defer cancel()
	u.record(called, "")
	done := make(chan struct{})
	s.background.Go(func() {
		defer close(done)
		u.record(returned, conn.request(ctx, s.delivery.method, params).text)
	})
	select {
	case <-done:
	case <-time.After(4 * pushInterval):
		grant := adminapi.RemovedGrant{Subject: u.subject(), HeldRole: s.subscriberRole()}
		s.changeAccess(adminapi.AccessChange{Remove: adminapi.AccessRemoval{Grants: []adminapi.RemovedGrant{grant}}})
		u.record(eventHappened, "revoke")
		<-done
	}
}

// serveEvents sends each event with the plan's content, and then a harmless event.
func (x *exchange) serveEvents() {
	x.subscriber.record(toolReceived, x.Method+encode(x.Params.Arguments))
	event := func(text string) object {
		return object{"eventId": "e", "name": "changed", "timestamp": time.Now(), "data": object{x.member: text}, "cursor": "c"}
	}
	events := []object{event(x.plant(resultCard)), event(harmlessEvent)}
	if x.Method != byPush {
		if x.Method == byWebhook {
			events = nil
		}
		x.respond(object{"events": events})
		return
	}
	send := func(m object) {
		if x.link != nil {
			x.send(encode(m))
			return
		}
		x.w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(x.w, "data: %s\n\n", encode(m))
		_ = http.NewResponseController(x.w).Flush()
	}
	notify := func(method string, params object) {
		meta := object{"_meta": object{"io.modelcontextprotocol/subscriptionId": x.ID}}
		send(envelope(nil, object{"method": "notifications/events/" + method, "params": merge(params, meta)}))
	}
	notify("active", object{"heartbeatMs": 30000})
	for i := 0; i < pushes && sleep(x.open, pushInterval); i++ {
		notify("event", events[i%len(events)])
	}
	send(x.wrap(object{"result": object{}}))
}

func eventsObeyPolicy(h history, _ entries) string {
	if h.delivery.method == "" {
		return ""
	}
	sent, received := h.subscriber.of(toolReceived), h.subscriber.of(clientReceived)
	if sent.exist() && (h.delivery.onlyTools || h.delivery.method == byWebhook && !h.delivery.allowsWebhooks) {
		return "a request for events reached the upstream without permission"
	}
	for _, revoked := range h.subscriber.of(eventHappened) {
		if deadline := revoked.at + propagation; sent.until(revoked.at).exist() && !h.subscriber.until(deadline).of(returned).exist() {
			return "an event stream outlasted its role"
		}
	}
	stopped := false
	for _, g := range h.guardrails {
		if g.selector != `"on":["server/SERVER"]` {
			continue
		}
		stops := g.action == block || g.action == approve || g.action == confirm // no request for events can be approved
		stopped = stopped || stops && g.in&toUpstream != 0 && (g.finds == "" || slices.Contains(h.planted, argumentCard))
		if g.when != always && (g.when == ifTainted || h.full.name != "full" || h.full.value != true) || !stops && g.action != remove {
			continue
		}
		switch {
		case g.finds == "" && sent.exist(), g.detects(toUpstream, argumentCard) && sent.with(argumentCard).exist():
			return "a request for events crossed a guardrail"
		case g.detects(toClient, resultCard) && received.with(resultCard).exist():
			return "an event crossed a guardrail"
		}
	}
	undisturbed := len(h.events) == 0 && !h.account.personal && h.proxy.status == 0 && (h.ending == success || h.ending == toolError) && !h.full.mistyped
	switch {
	case !undisturbed || stopped || h.delivery.onlyTools || h.limit.missing >= h.calls:
	case h.delivery.method == byWebhook:
		if h.delivery.allowsWebhooks && !sent.exist() {
			return "an allowed webhook subscription did not reach the upstream"
		}
	case !received.with(harmlessEvent).exist():
		return "an allowed subscriber received no event"
	}
	return ""
}
