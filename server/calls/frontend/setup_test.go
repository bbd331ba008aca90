package frontend

import (
	"context"
	"log/slog"
	"net/http"
	"testing"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A setup is the options and every dependency of a Frontend. Tests replace its fields.
type setup struct {
	Config
	Handler       exchange.Handler
	Authenticator interface {
		Authenticate(ctx context.Context, clientID, credentials, endpoint string) (exchange.Caller, error)
	}
	Budget   Budget
	Requests int

	again, blocked    func(*exchange.Caller) bool
	challenge         func(*http.Request, error) string
	metadata          http.Handler
	starting, refuses func() error
	firewall          func(*http.Request, string) error
	ended             func(m *exchange.Message, method, endpoint string)
	notes             func(method string) bool
	ready, live       func() bool
}

// newFront returns a Frontend that accepts goodToken from any address.
func newFront(t testing.TB, h *fakeHandler, change ...func(*setup)) *Frontend {
	t.Helper()
	h.t = t
	yes, noError := func() bool { return true }, func() error { return nil }
	c := &setup{
		Loopback: true, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Handler: h, Authenticator: fakeAuth{}, Budget: semaphore.NewWeighted(512 << 20), Requests: DefaultRequests,
		metadata: http.HandlerFunc(notFound), starting: noError, refuses: noError, ready: yes, live: yes,

		again:     func(*exchange.Caller) bool { return true },
		blocked:   func(*exchange.Caller) bool { return false },
		challenge: func(*http.Request, error) string { return "Bearer" },
		firewall:  func(*http.Request, string) error { return nil },
		ended:     func(*exchange.Message, string, string) {},
		notes:     func(string) bool { return true },
	}
	for _, f := range change {
		f(c)
	}
	f, err := New(c.Handler, c, c, c, c, capacity.NewNode(capacity.Resources{Requests: c.Requests}), c.Budget, c.Config)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (c *setup) Authenticate(ctx context.Context, clientID, credentials, endpoint string) (exchange.Caller, error) {
	return c.Authenticator.Authenticate(ctx, clientID, credentials, endpoint)
}

func (c *setup) Again(caller *exchange.Caller) bool                  { return c.again(caller) }
func (*setup) ProvenHolder(context.Context, string) record.Principal { return record.Principal{} }
func (c *setup) Challenge(r *http.Request, err error) string         { return c.challenge(r, err) }
func (c *setup) Metadata() http.Handler                              { return c.metadata }
func (c *setup) Starting() error                                     { return c.starting() }
func (c *setup) Refuses() error                                      { return c.refuses() }
func (c *setup) Firewall(r *http.Request, client string) error       { return c.firewall(r, client) }
func (c *setup) Blocked(caller *exchange.Caller) bool                { return c.blocked(caller) }
func (c *setup) Ended(m *exchange.Message, method, path string)      { c.ended(m, method, path) }
func (c *setup) Notes(method string) bool                            { return c.notes(method) }
func (*setup) Lists(string, string) bool                             { return true }
func (c *setup) Ready() bool                                         { return c.ready() }
func (c *setup) Live() bool                                          { return c.live() }
func (*setup) Sheds() bool                                           { return false }

func (*setup) Forward(context.Context, string, Posted) error {
	return fault.New(fault.NotFound, "there is no other node")
}

func (*setup) Pages(w http.ResponseWriter, r *http.Request, _ string, _ *exchange.Request) {
	notFound(w, r)
}

func (*setup) Registry(w http.ResponseWriter, r *http.Request, _ string, _ *exchange.Request) {
	notFound(w, r)
}

func notFound(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Length", "0")
	w.WriteHeader(http.StatusNotFound)
}
