package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const (
	bystanderCount   = 12
	bystanderRate    = 20 // operations per second; low enough that clusters can share the machine
	latencyRate      = 30 // the same for a latency target, which needs more samples
	newSessionEvery  = 10 // operations; a new session takes three requests
	bystanderTimeout = 10 * time.Second
)

// A userSession is one MCP session with its connections. It never retries a request.
type userSession struct {
	client     *http.Client
	url, token string
	id         string
	lastID     atomic.Int64
}

// newSession returns a session that is not yet initialized. Its token is new to every node.
func (t *faultTrial) newSession(user, origin string, config *tls.Config) *userSession {
	return &userSession{
		client: &http.Client{Transport: &http.Transport{TLSClientConfig: config.Clone(), MaxIdleConnsPerHost: 1024, IdleConnTimeout: 5 * time.Second}},
		url:    origin + "/mcp",
		token: t.provider.Sign(jwt.MapClaims{
			"iss": t.issuer, "aud": benchAudience, "sub": oauthtest.Subject(user), "jti": rand.Text(), "exp": time.Now().Add(time.Hour).Unix(),
		}),
	}
}

func (s *userSession) request(ctx context.Context, body string) *http.Request {
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, s.url, strings.NewReader(body)) // the URL is valid
	r.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {clientAccept}, "Authorization": {"Bearer " + s.token}}
	if s.id != "" {
		r.Header.Set("Mcp-Session-Id", s.id)
		r.Header.Set("Mcp-Protocol-Version", clientVersion)
	}
	return r
}

// call sends a tool call. The caller must close the body of the response.
func (s *userSession) call(ctx context.Context, tool, arguments string) (*http.Response, error) {
	return s.client.Do(s.request(ctx, rpcRequest(int(s.lastID.Add(1)), "tools/call", callParams(tool, arguments))))
}

// An exchange sends one request, and returns an error unless it succeeds.
type exchange func(context.Context) error

func (s *userSession) initialize(ctx context.Context) error {
	res, err := s.client.Do(s.request(ctx, rpcRequest(0, "initialize", initializeParams)))
	if err == nil {
		s.id = res.Header.Get("Mcp-Session-Id")
	}
	return checkResponse("initialize", `"serverInfo"`, res, err)
}

func (s *userSession) confirm(ctx context.Context) error {
	res, err := s.client.Do(s.request(ctx, initialized))
	return checkResponse("notifications/initialized", "status 202", res, err)
}

// echo returns a call with new arguments, which the server delays.
func (s *userSession) echo(server string, delay time.Duration) exchange {
	return func(ctx context.Context) error {
		text := rand.Text()
		res, err := s.call(ctx, server+"__echo", fmt.Sprintf(`{"text":%q,"delay":%d}`, text, delay))
		return checkResponse("tools/call", echoPrefix+text, res, err)
	}
}

// open initializes the session, and verifies that it can call the servers.
func (s *userSession) open(ctx context.Context, servers ...string) error {
	ctx, cancel := context.WithTimeout(ctx, bystanderTimeout)
	defer cancel()
	steps := []exchange{s.initialize, s.confirm}
	for _, server := range servers {
		steps = append(steps, s.echo(server, 0))
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

var errBroken = errors.New("broken connection")

// checkResponse returns an error unless the response contains want. If a node's connection ends early,
// HAProxy responds with its 502 page or closes the client's connection. Both wrap errBroken.
func checkResponse(method, want string, res *http.Response, err error) error {
	text, err := readResponse(res, err)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s: no response within %v", method, bystanderTimeout)
	case err != nil:
		return fmt.Errorf("%s: %w: %w", method, errBroken, err)
	case bytes.HasPrefix(text, []byte("status 502: <html>")):
		return fmt.Errorf("%s: %w: status 502 from HAProxy", method, errBroken)
	case !bytes.Contains(text, []byte(want)):
		return fmt.Errorf("%s: %.400s", method, bytes.Join(bytes.Fields(text), []byte(" ")))
	}
	return nil
}

// atRate starts f at a fixed rate until stop is done, however long f takes. It then waits for f.
func atRate(stop context.Context, perSecond int, f func(i int, due time.Time)) {
	var running sync.WaitGroup
	defer running.Wait()
	for i, began := 0, time.Now(); ; i++ {
		due := began.Add(time.Duration(i) * time.Second / time.Duration(perSecond))
		if !sleepUntil(stop, due) {
			return
		}
		running.Go(func() { f(i, due) })
	}
}

// openBystanders gives each bystander a session.
func (t *faultTrial) openBystanders(ctx context.Context) error {
	for i := range t.bystanders {
		s := t.newBystander(i)
		if err := s.open(ctx, healthyServer); err != nil {
			return err
		}
		t.bystanders[i].Store(s)
	}
	return nil
}

func (t *faultTrial) newBystander(i int) *userSession {
	return t.newSession(fmt.Sprint("bystander-", i), publicURL, t.publicTLS)
}

// observe returns the requests that the bystanders start while during runs.
func (t *faultTrial) observe(ctx context.Context, during func()) (attempts []attempt) {
	var mu sync.Mutex
	try := func(due time.Time, send exchange) bool {
		ctx, cancel := context.WithDeadline(ctx, due.Add(bystanderTimeout))
		defer cancel()
		err := send(ctx)
		a := attempt{due: due, took: time.Since(due), broken: errors.Is(err, errBroken)}
		if err != nil {
			a.failure = err.Error()
		}
		mu.Lock()
		defer mu.Unlock()
		attempts = append(attempts, a)
		return err == nil
	}
	rate := bystanderRate
	if t.target == unaffected {
		rate = latencyRate
	}
	stop, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		atRate(stop, rate, func(i int, due time.Time) {
			if i%newSessionEvery != 0 {
				try(due, t.bystanders[i%bystanderCount].Load().echo(healthyServer, t.toolDelay))
				return
			}
			user := i / newSessionEvery % bystanderCount
			s := t.newBystander(user)
			if try(due, s.initialize) && try(time.Now(), s.confirm) && try(time.Now(), s.echo(healthyServer, t.toolDelay)) {
				t.bystanders[user].Store(s)
			}
		})
	})
	during()
	cancel()
	running.Wait()
	return attempts
}
