package dispatch

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// Local runs a request that the gateway serves in place of the upstream, such as a subscription
// that joins a shared stream. The request is counted and audited as if it had been sent.
func (d *Dispatcher) Local(ctx context.Context, t *Target, run func(context.Context) error) error {
	_, err := d.pass(ctx, nil, t, func() (*mcp.Message, error) {
		taken, err := d.take(ctx, t)
		if err != nil {
			return nil, err
		}
		if err = run(ctx); err != nil && taken != nil {
			taken.GiveBack()
		}
		return nil, err
	})
	return err
}

// A Subscription is the resources of one subscriptions/listen request. Each resource is
// authorized, counted and audited like a resources/subscribe request.
type Subscription struct {
	dispatcher *Dispatcher
	of         *exchange.Message
	view       *catalog.View // nil at the endpoint of one upstream
	targets    []*Target
}

// NewSubscription returns an empty Subscription for m. V is the view of the endpoint, or nil at
// the endpoint of one upstream.
func (d *Dispatcher) NewSubscription(m *exchange.Message, v *catalog.View) *Subscription {
	return &Subscription{dispatcher: d, of: m, view: v}
}

// Add adds a resource, given by its upstream URI, and reports whether the client is allowed to read
// it. A denial is audited immediately.
func (s *Subscription) Add(server, uri string) bool {
	part := &exchange.Message{Message: s.of.Message, Request: s.of.Request, Began: s.of.Began}
	t := newTarget(names{server: server}, part.Message, record.PatternResource, uri, part)
	t.shape = shapeItem
	absent := func() error { return noItem(record.PatternResource, uri) }
	if _, err := s.dispatcher.admit(t, s.view, catalog.Hints{}, absent); err != nil {
		if s.of.Ticket.Check() == nil { // otherwise Start fails, and the request is decided again
			s.end(t, err)
		}
		return false
	}
	s.targets = append(s.targets, t)
	return true
}

// Start counts the resources against rate limits and audits them. If one resource is rejected,
// Start returns the error and none is counted. If the configuration has been switched, none is
// audited either.
func (s *Subscription) Start(ctx context.Context) (err error) {
	var taken []*ratelimit.Taken
	defer func() {
		if err != nil {
			for _, one := range taken {
				one.GiveBack()
			}
		}
	}()
	for _, t := range s.targets {
		var one *ratelimit.Taken
		if one, err = s.dispatcher.take(ctx, t); one != nil {
			taken = append(taken, one)
		}
		if t.of.Limit.Name != "" {
			s.of.Limit = t.of.Limit
		}
		if err != nil {
			break
		}
	}
	if switched := s.of.Ticket.Check(); switched != nil {
		return switched
	}
	for _, t := range s.targets {
		if err == nil {
			_, err = s.dispatcher.pass(ctx, nil, t, func() (*mcp.Message, error) { return nil, nil })
		}
	}
	for _, t := range s.targets {
		s.end(t, err)
	}
	return err
}

func (s *Subscription) end(t *Target, err error) {
	t.describe()
	t.of.Ended(nil, err)
	s.dispatcher.audit.Part(t.of)
}
