package upstreams

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// callbackTimeout limits how long a browser can take to send its request or to read the response.
const callbackTimeout = 2 * time.Second

// A callback receives the provider's response to a login, from a browser on this machine or from an
// address that the user pastes.
type callback struct {
	listener net.Listener
	server   http.Server
	serving  sync.WaitGroup

	state     string      // of the authorization request
	responses chan string // capacity 1
	finished  chan struct{}
	result    error // set before finished is closed
}

var errNoCallback = errors.New("no response to the login")

func listenForCallback(ctx context.Context) (*callback, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot listen for the browser: %v", err).WithHint("connect your account at /connections on the gateway's MCP port instead")
	}
	return &callback{listener: listener, responses: make(chan string, 1), finished: make(chan struct{})}, nil
}

func (c *callback) port() uint16 { return c.listener.Addr().(*net.TCPAddr).AddrPort().Port() }

// serve starts accepting the response to the authorization request at address. The caller must then
// call await.
func (c *callback) serve(address string) {
	if request, err := url.Parse(address); err == nil {
		c.state = request.Query().Get("state")
	}
	c.server.Handler, c.server.ReadHeaderTimeout = c, callbackTimeout
	c.serving.Go(func() { _ = c.server.Serve(c.listener) }) // ends with close
}

// offer passes on a response, and reports whether it belongs to this login.
func (c *callback) offer(query string) bool {
	if response, _ := url.ParseQuery(query); response.Get("state") != c.state || !response.Has("code") && !response.Has("error") {
		return false
	}
	select {
	case c.responses <- query:
	default: // the browser repeated its request
	}
	return true
}

func (c *callback) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !c.offer(r.URL.RawQuery) {
		http.Error(w, "This address does not belong to the login in progress.", http.StatusBadRequest)
		return
	}
	if <-c.finished; c.result != nil {
		http.Error(w, "The login failed. See the terminal for the reason.", http.StatusBadRequest)
		return
	}
	fmt.Fprintln(w, "Your account is connected. You can close this tab.")
}

// await returns the result of finish for the first response, or errNoCallback after ctx's deadline.
func (c *callback) await(ctx context.Context, a *cli.App, finish func(response string) error) error {
	defer close(c.finished)
	ctx, cancel := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	reading.Go(func() {
		for line, err := a.ReadLine(ctx); err == nil; line, err = a.ReadLine(ctx) {
			address, _, _ := strings.Cut(strings.Trim(line, `"'`), "#")
			if _, query, _ := strings.Cut(address, "?"); c.offer(query) {
				return
			}
			if line != "" {
				a.Note("that URL does not belong to this login; paste the whole URL that starts with http://127.0.0.1:%d/callback?", c.port())
			}
		}
	})
	select {
	case response := <-c.responses:
		c.result = finish(response)
	case <-ctx.Done():
		if c.result = ctx.Err(); errors.Is(c.result, context.DeadlineExceeded) {
			c.result = errNoCallback
		}
	}
	return c.result
}

// close lets the browser read its response, and stops listening.
func (c *callback) close() {
	ctx, cancel := context.WithTimeout(context.Background(), callbackTimeout)
	defer cancel()
	if c.server.Shutdown(ctx) != nil {
		_ = c.server.Close()
	}
	_ = c.listener.Close() // in case it was never served
	c.serving.Wait()
}
