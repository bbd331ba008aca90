package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// callbackTimeout limits how long a browser can take to send its request or to read the response.
const callbackTimeout = 2 * time.Second

// A Callback receives the provider's response to a login, from a browser on this machine or from an
// address that the user pastes.
type Callback struct {
	listener net.Listener
	server   http.Server
	serving  sync.WaitGroup

	success   string
	state     string      // of the authorization request
	responses chan string // capacity 1
	finished  chan struct{}
	result    error // set before finished is closed
}

// ErrNoCallback reports that no response arrived before the deadline.
var ErrNoCallback = errors.New("no response to the login")

// ListenForCallback returns a Callback on a free loopback port. success is the sentence that the browser
// shows at the end. The caller must call Close.
func (a *App) ListenForCallback(success string) (*Callback, error) {
	listener, err := a.OpenPort("127.0.0.1:0")
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot listen for the browser: %v", err).WithHint("allow this program to listen on 127.0.0.1")
	}
	return &Callback{success: success, listener: listener, responses: make(chan string, 1), finished: make(chan struct{})}, nil
}

// Port returns the port at which the browser must end.
func (c *Callback) Port() uint16 { return netip.MustParseAddrPort(c.listener.Addr().String()).Port() }

// serve starts accepting the response to the authorization request at address.
func (c *Callback) serve(address string) {
	if request, err := url.Parse(address); err == nil {
		c.state = request.Query().Get("state")
	}
	c.server.Handler, c.server.ReadHeaderTimeout = c, callbackTimeout
	c.serving.Go(func() { _ = c.server.Serve(c.listener) }) // ends with Close
}

// offer passes on a response, and reports whether it belongs to this login.
func (c *Callback) offer(query string) bool {
	if response, _ := url.ParseQuery(query); response.Get("state") != c.state || !response.Has("code") && !response.Has("error") {
		return false
	}
	select {
	case c.responses <- query:
	default: // the browser repeated its request
	}
	return true
}

func (c *Callback) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !c.offer(r.URL.RawQuery) {
		http.Error(w, "This address does not belong to the login in progress.", http.StatusBadRequest)
		return
	}
	if <-c.finished; c.result != nil {
		http.Error(w, "The login failed. See the terminal for the reason.", http.StatusBadRequest)
		return
	}
	fmt.Fprintln(w, c.success, "You can close this tab.")
}

// A Browse describes the page at which a login starts.
type Browse struct {
	Subject   string // what the user logs in to
	URL       string // the authorization request
	PrintOnly bool   // do not open a browser
}

// Await sends the user to the page, and returns the result of finish for the first response, or
// ErrNoCallback after ctx's deadline.
func (c *Callback) Await(ctx context.Context, a *App, page Browse, finish func(response string) error) error {
	defer close(c.finished)
	c.serve(page.URL)
	a.Note("to log in to %s, open this URL:", page.Subject)
	a.Note("  %s", page.URL)
	a.Note("if the browser runs on another machine, its last page will not load; paste that page's URL here")
	if overSSH := a.Getenv("SSH_CONNECTION") != "" && a.Getenv("BROWSER") == ""; !page.PrintOnly && !overSSH {
		_ = a.OpenBrowser(page.URL) // the user has the URL
	}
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
				a.Note("that URL does not belong to this login; paste the whole URL that starts with http://127.0.0.1:%d/callback?", c.Port())
			}
		}
	})
	select {
	case response := <-c.responses:
		c.result = finish(response)
	case <-ctx.Done():
		if c.result = ctx.Err(); errors.Is(c.result, context.DeadlineExceeded) {
			c.result = ErrNoCallback
		}
	}
	return c.result
}

// Close lets the browser read its response, and stops listening.
func (c *Callback) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), callbackTimeout)
	defer cancel()
	if c.server.Shutdown(ctx) != nil {
		_ = c.server.Close()
	}
	_ = c.listener.Close() // in case it was never served
	c.serving.Wait()
}
