package server_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A load saturates one limit.
type load struct {
	calls    int
	perUser  int // if not 0, the calls that exceed the maximum of one user
	sessions int // for each user and upstream; 0 means 1

	fit     func(*plan)         // overrides the choices with which the load would not reach the limit; can be nil
	setUp   func(*world)        // runs once; can be nil
	prepare func(*world)        // runs whenever the clients have connected; can be nil
	start   func(*client) *call // starts one call of the load
	probe   func(*client)       // uses the limited resource, and requires success

	rejection   string // the error that proves saturation; "" means that the alarm does
	noRetryTime bool   // the errors at the limit are not rejections; see overload.md
	perUpstream bool   // each upstream has the limit, and divides it among its users
	counted     bool   // expectIdle sees the limiter, so the load is not repeated
}

func (l load) size(users int) int {
	if users == 1 && l.perUser > 0 {
		return l.perUser
	}
	return l.calls
}

const mib = 1 << 20

var hang, succeed = starting(job{Hang: true}), finishing(job{})

var loads = map[capacity.Limit]load{
	capacity.Requests: {
		calls: 140, start: hang, probe: succeed, counted: true,
		fit: func(p *plan) { p.requests = 128 },
	},
	capacity.ControlMessages: {
		calls: 660, start: withholdBody, probe: cancelBeyondShare, counted: true,
		fit: func(p *plan) { p.requests, p.transport, p.modernClient, p.ending = 128, "http", false, "disconnect" },
	},
	capacity.Continuations: {
		calls: 400, prepare: collectForms, start: answerForm, probe: retryBeyondShare, counted: true,
		fit: func(p *plan) { p.requests, p.modernClient, p.modernServer, p.wire = 128, true, true, "http" },
	},
	capacity.Streams: { // of each user; front's TestFullStreamsLeaveAReserve lowers the node's 120,000
		calls: 130, start: subscribe,
		fit: func(p *plan) { p.streams, p.modernClient = 16, true },
		probe: func(c *client) {
			c.expect(subscribe(c).pending() && c.incoming.get().has("acknowledged"), "no subscription")
		},
	},
	capacity.ClientConnections: {
		calls: 130, start: hang, probe: succeed,
		fit: func(p *plan) { p.descriptors, p.transport, p.wire = 200, "http", "tcp" },
	},
	capacity.UpstreamConnections: {
		calls: 380, start: hang, probe: succeed, counted: true,
		fit: func(p *plan) { p.descriptors, p.transport, p.wire = 400, "ws", "http" },
	},
	capacity.Dials: {
		calls: 520, sessions: 2, start: hang, probe: succeed, perUpstream: true,
		fit:     func(p *plan) { p.upstreams, p.wire, p.modernServer = 1, "http", true },
		prepare: slowDownDials,
	},
	capacity.PoolSlots: {
		calls: 530, sessions: 2, start: hang, probe: succeed, perUpstream: true,
		fit: func(p *plan) { p.upstreams, p.wire, p.forwarded = 1, "stdio", false },
	},
	capacity.Processes: {
		calls: 12, sessions: 12, start: hang, probe: succeed, rejection: "processes",
		fit: func(p *plan) { p.perSession("stdio"); p.upstreams, p.poolSize = 1, 8 },
	},
	capacity.ForwardedCalls: {
		calls: 420, start: hang, probe: succeed,
		fit: func(p *plan) { p.wire, p.forwarded = "tcp", true },
	},
	capacity.ForwardedStreams: { // a session on a connection always listens
		calls: 330, sessions: 330, setUp: allowManySessions, start: starting(job{}), probe: receiveNotification,
		fit: func(p *plan) { p.perSession("tcp"); p.transport, p.forwarded, p.combined = "tcp", true, false },
	},
	capacity.ForwardedInputs: {
		calls: 170, sessions: 12, start: starting(job{Ask: true}), probe: finishing(job{Ask: true}),
		fit: func(p *plan) { p.perSession("tcp"); p.forwarded = true },
	},
	capacity.ForwardedPosts: {
		calls: 130, start: postBehindUnreadResult, probe: succeed, rejection: string(capacity.ForwardedPosts),
		fit: func(p *plan) { p.upstreams, p.transport, p.forwarded, p.modernClient = 1, "sse", true, false },
	},
	capacity.Checks: {
		calls: 1050, perUser: 270, setUp: addHungWebhook, start: hang, probe: succeed, noRetryTime: true,
	},
	capacity.Refreshes: { // an account has one refresh at a time, which outlasts its call
		calls: 280, setUp: addHungProvider, start: starting(job{}), probe: succeed,
		fit: func(p *plan) {
			p.users, p.upstreams, p.wire, p.modernClient, p.ending = 280, 1, "http", true, "disconnect"
		},
		prepare: func(*world) { time.Sleep(tokenLifetime) },
	},
	capacity.RequestMemory: {
		calls: 50, perUser: 44, start: starting(job{Hang: true, padding: 3 * mib}), probe: finishing(job{padding: 3 * mib}), counted: true,
		fit: func(p *plan) { p.transport = "http" },
	},
	capacity.MediumResultMemory: {
		calls: 36, start: leavingUnread(700 << 10), probe: finishing(job{Size: 700 << 10}), counted: true,
		fit: func(p *plan) { p.transport, p.wire = "http", "http" },
	},
	capacity.LargeResultMemory: {
		calls: 24, start: leavingUnread(4 * mib), probe: finishing(job{Size: 4 * mib}), counted: true,
		fit: func(p *plan) { p.transport, p.wire = "http", "http" },
	},
	capacity.InputMemory: {
		calls: 70, start: starting(job{Ask: true, Size: 2 * mib}), probe: finishing(job{Ask: true, Size: mib}), counted: true,
		fit: func(p *plan) { p.perSession("http") },
	},
	capacity.ResumptionMemory: {
		calls: 30, perUser: 17, sessions: 30, prepare: missResults, start: resumeResult, rejection: "no longer retained", noRetryTime: true, counted: true,
		fit: func(p *plan) { p.transport, p.modernClient, p.forwarded = "http", false, false },
		probe: func(c *client) {
			missResult(c)
			resumeResult(c).want("finished")
			c.close()
		},
	},
}

// perSession gives each client a separate upstream session.
func (p *plan) perSession(wire string) {
	p.wire, p.sessionMode, p.modernClient, p.modernServer = wire, "per_session", false, false
}

func starting(j job) func(*client) *call { return func(c *client) *call { return c.start(j) } }

func finishing(j job) func(*client) {
	return func(c *client) {
		k := c.start(j)
		if j.Ask {
			c.reply()
		}
		k.want("finished")
	}
}

func leavingUnread(size int) func(*client) *call {
	return func(c *client) *call {
		c.stalled.Store(true)
		return c.start(job{Size: size})
	}
}

// withholdBody starts a message that could be a cancellation.
func withholdBody(c *client) *call {
	body, _ := io.Pipe()
	context.AfterFunc(c.connected, func() { body.Close() })
	return c.roundTrip(new(call), http.MethodPost, body, "")
}

func cancelBeyondShare(c *client) {
	succeed(c)
	for _, k := range c.fill() {
		k.cancel()
	}
	c.wantHung(0, "after their cancellations") // a call on the fast path notices it within 250 ms
}

// hangAfterInput is a job that hangs in its second round.
var hangAfterInput = job{Ask: true, Hang: true}

func collectForms(w *world) {
	for _, c := range w.clients {
		for range 1 + 400/len(w.clients) {
			c.forms = append(c.forms, c.start(hangAfterInput).wait())
		}
	}
}

func answerForm(c *client) *call {
	form := c.forms[0]
	c.forms = c.forms[1:]
	return c.retry(hangAfterInput, form, form.Result.RequestState)
}

func retryBeyondShare(c *client) {
	form := c.start(job{Ask: true}).wait()
	running := c.fill()
	c.retry(job{Ask: true}, form, form.Result.RequestState).want("finished")
	for _, k := range running {
		k.cancel()
	}
	time.Sleep(time.Second)
}

func subscribe(c *client) *call {
	return c.request("subscriptions/listen", object{"notifications": object{"toolsListChanged": true}}, 0)
}

func slowDownDials(w *world) {
	w.connect("other", healthy)
	for _, c := range w.clients { // a handshake would need several slow dials
		succeed(c)
	}
	w.slowDials.Store(true)
}

func allowManySessions(w *world) {
	settings := record.DefaultSessionSettings()
	settings.MaxPerPrincipal = 1000
	w.commit(&fsm.PutSessionSettings{Settings: settings})
}

func receiveNotification(c *client) {
	c.start(job{Notify: true}).want("finished")
	time.Sleep(2 * time.Second)
	c.expect(c.incoming.get().has("news"), "the notification has not arrived")
}

func postBehindUnreadResult(c *client) *call {
	if !c.stalled.Swap(true) {
		c.start(job{Size: mib})
		c.start(job{Size: mib})
	}
	return c.request("initialize", object{}, 0) // later messages wait for its response
}

// resumeResult fetches a result that has arrived while its client was disconnected.
// missResults leaves each client with a result to resume. The later results evict the earlier ones.
func missResults(w *world) {
	for _, c := range w.clients {
		missResult(c)
	}
}

func missResult(c *client) {
	c.missed = abandon(c.start(job{Hang: true, Size: 4 * mib}))
	c.release()
	synctest.Wait()
	c.hangAgain()
}

func resumeResult(c *client) *call { return c.missed.resume() }

func addHungWebhook(w *world) {
	w.serveHTTP(serviceAddr, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if m, _ := readMessage(bufio.NewReader(r.Body)); m.has("Hang") {
			w.hang(r.Context(), nil)
		}
		fmt.Fprint(out, `{"decision":"allow"}`)
	}))
	w.addGuardrail(record.Guardrail{Webhook: "http://" + serviceAddr, In: record.InArguments, Timeout: notation.Duration(record.MaxCheckTimeout)})
}

const tokenLifetime = 2 * time.Minute

// addHungProvider logs all users in to their upstreams. Only the healthy upstream's tokens can be refreshed.
func addHungProvider(w *world) {
	const origin, resourceAddr = "http://" + serviceAddr, "127.0.0.1:83"
	provider, accounts := oauthtest.NewProvider(origin, tokenLifetime), w.nodes["n1"].Accounts()
	w.serveHTTP(serviceAddr, provider)
	w.serveHTTP(resourceAddr, oauthtest.NewServer("http://"+resourceAddr, origin, provider.Verify, nil))
	logIn := func(alias string, users ...string) (clientID string) {
		view := must(w.cluster.View())
		defer view.Close()
		u := must(view.Upstream(0, alias))
		c := must(accounts.Configure(w.ctx, useraccount.Setup{URL: "http://" + resourceAddr + "/mcp", Name: alias, Alias: alias}, new(record.Credential)))
		c.Login.Personal, c.Login.Origins = true, u.Origins()
		w.commit(&fsm.PutCredential{Credential: c})
		w.commit(&fsm.PutUpstream{IfRevision: u.Revision, Upstream: record.Upstream{Alias: alias, Transport: u.Transport, URL: u.URL, Credential: alias}})
		view = must(w.cluster.View())
		defer view.Close()
		for _, user := range users {
			target := must(useraccount.TargetOf(view, alias, principal(user)))
			address, attempt, err := accounts.Begin(w.ctx, target, useraccount.Destination{})
			back := must(provider.Authorize(must(address, err), user))
			err = accounts.Finish(w.ctx, target, attempt, back.Query(), func(_ context.Context, c fsm.Command) error { w.commit(c); return nil })
			w.expect(err == nil, "cannot log in: %v", err)
		}
		return c.ClientID
	}
	var users []string
	for i := range w.users {
		users = append(users, fmt.Sprint("user", i))
	}
	logIn(aliases[healthy], "bystander")
	hungClient := logIn(aliases[1], users...)
	provider.Intercept(func(out http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
		if id, _, _ := r.BasicAuth(); id == hungClient || r.FormValue("client_id") == hungClient {
			w.hang(r.Context(), nil)
		}
		next(out, r)
	})
}
