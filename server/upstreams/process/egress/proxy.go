// Package egress is the HTTP proxy through which a sandboxed program reaches its allowed hosts.
//
//	proxy := egress.New(egress.Config{Hosts: hosts, Dial: dial, Report: report})
//	proxy.Serve(ctx, listener) // until ctx is done
//
// The proxy supports CONNECT tunnels, and requests with an absolute URL, which some clients send for
// HTTPS too. It does not intercept TLS. It checks a name before resolving it, so a denied name causes
// no DNS query.
//
// A loader inside the program can send any other connection through the proxy; see [Proxy.route].
//
// The program is not trusted, so all of its effects on the node are bounded: its connections, the
// rate of its requests, the destinations that are remembered, and the rate of reports.
package egress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/time/rate"
)

// Limits for one program. Connections and requests beyond them wait.
const (
	maxConnections = 256
	requestRate    = 500 // per second, for connections and for requests
	requestBurst   = 1000
	maxHeaderBytes = 64 << 10
	headerTimeout  = 10 * time.Second
	idleTimeout    = 30 * time.Second // between plain HTTP requests
	maxIdle        = 8                // connections to plain HTTP servers
)

// Config configures a Proxy.
type Config struct {
	Hosts   Hosts
	Observe bool // allow all hosts, and report each one that is used

	// Dial connects to an allowed HOST:PORT. An error with a method Reason() string means that the
	// address is denied.
	Dial func(ctx context.Context, destination string) (net.Conn, error)

	// Lookup returns the addresses of a host that Dial would connect to. If it is nil, loaders get no response.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	// Direct reports whether the program reaches a port without the proxy. loopback is set if the host is its own.
	Direct func(port uint16, loopback bool) bool

	// Report is called for the first request that is denied or observed for each destination, and
	// then with a count at most once a minute. It must not block.
	Report func(Event)
}

// A Proxy serves one program.
type Proxy struct {
	c       Config
	pace    *rate.Limiter
	history history
	names   names
}

// New returns a Proxy.
func New(c Config) *Proxy {
	return &Proxy{c: c, pace: rate.NewLimiter(requestRate, requestBurst), history: history{report: c.Report}}
}

// Serve serves l until ctx is done. It then closes l and all connections, and waits for them.
func (p *Proxy) Serve(ctx context.Context, l net.Listener) {
	transport := &http.Transport{
		DialContext:        func(ctx context.Context, _, destination string) (net.Conn, error) { return p.dial(ctx, destination) },
		DisableCompression: true,
		MaxIdleConns:       maxIdle,
		IdleConnTimeout:    idleTimeout,
	}
	defer transport.CloseIdleConnections()
	quiet := log.New(io.Discard, "", 0)
	forward := &httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.Out.URL.RawQuery = r.In.URL.RawQuery },
		Transport:     transport,
		FlushInterval: -1,
		ErrorHandler:  func(w http.ResponseWriter, _ *http.Request, err error) { fail(w, err) },
		ErrorLog:      quiet,
	}
	var handlers sync.RWMutex // read-locked by each handler, because Close does not wait for them
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			handlers.RLock()
			defer handlers.RUnlock()
			switch {
			case p.pace.Wait(ctx) != nil:
			case r.Method == http.MethodConnect:
				p.tunnel(ctx, w, r)
			case r.URL.Host != "" && (r.URL.Scheme == "http" || r.URL.Scheme == "https"):
				forward.ServeHTTP(w, r)
			case r.URL.Path == routePath && p.c.Lookup != nil:
				p.route(w, r)
			case r.URL.Path == lookupPath && p.c.Lookup != nil:
				p.lookup(w, r)
			default:
				http.Error(w, "this is the proxy of the mcpraft sandbox: use CONNECT or an absolute URL", http.StatusBadRequest)
			}
		}),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		MaxHeaderBytes:    maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		ErrorLog:          quiet,
	}
	var tasks sync.WaitGroup
	tasks.Go(func() {
		_ = server.Serve(netutil.LimitListener(&pacedListener{l, ctx, rate.NewLimiter(requestRate, requestBurst)}, maxConnections))
	})
	p.history.flushUntil(ctx)
	server.Close()
	tasks.Wait()
	handlers.Lock()
	defer handlers.Unlock()
	p.history.flush()
}

// A pacedListener limits the rate at which connections are accepted.
type pacedListener struct {
	net.Listener
	ctx  context.Context
	pace *rate.Limiter
}

func (l *pacedListener) Accept() (net.Conn, error) {
	if err := l.pace.Wait(l.ctx); err != nil {
		return nil, net.ErrClosed
	}
	return l.Listener.Accept()
}

const notListed = "it is not in sandbox.network"

// A refusal is an error of Config.Dial or Config.Lookup for an address that is denied.
type refusal interface {
	error
	Reason() string
}

// A deniedError is the reason why the proxy did not connect to a destination.
type deniedError struct{ destination, reason string }

func (e *deniedError) Error() string {
	return fmt.Sprintf("the mcpraft sandbox denied a connection to %s: %s", e.destination, e.reason)
}

// check returns the canonical form of a destination, or records why it is denied.
func (p *Proxy) check(destination string) (string, error) {
	destination, ok := normalize(destination, "443")
	if !ok {
		return "", p.deny("(invalid)", "it is not a valid host and port")
	}
	if !p.allows(destination) {
		return "", p.deny(destination, notListed)
	}
	return destination, nil
}

func (p *Proxy) allows(destination string) bool { return p.c.Observe || p.c.Hosts.allows(destination) }

// dial connects to destination if it is allowed.
func (p *Proxy) dial(ctx context.Context, destination string) (net.Conn, error) {
	destination, err := p.check(destination)
	if err != nil {
		return nil, err
	}
	conn, err := p.c.Dial(ctx, destination)
	if denied, ok := errors.AsType[refusal](err); ok {
		return nil, p.deny(destination, denied.Reason())
	}
	if p.c.Observe {
		p.history.record(destination, "")
	}
	return conn, err
}

func (p *Proxy) deny(destination, reason string) error {
	p.history.record(destination, reason)
	return &deniedError{destination, reason}
}

func fail(w http.ResponseWriter, err error) {
	status := http.StatusBadGateway
	if _, denied := errors.AsType[*deniedError](err); denied {
		status = http.StatusForbidden
	}
	http.Error(w, err.Error(), status)
}

// tunnel copies data between the client and its destination until both have finished or ctx is done.
func (p *Proxy) tunnel(ctx context.Context, w http.ResponseWriter, r *http.Request) {
	silent := r.Header.Get(silentHeader) != ""
	remote, err := p.dial(ctx, r.Host)
	if err != nil && silent {
		reset(w)
		return
	}
	if err != nil {
		fail(w, err)
		return
	}
	defer remote.Close()
	client, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()
	abort := func() {
		client.Close()
		remote.Close()
	}
	defer context.AfterFunc(ctx, abort)()
	if !silent {
		if _, err := io.WriteString(client, "HTTP/1.1 200 Connection established\r\n\r\n"); err != nil {
			return
		}
	}
	var upload sync.WaitGroup
	upload.Go(func() {
		_, err := io.Copy(remote, buffered.Reader)
		if half, ok := remote.(interface{ CloseWrite() error }); !ok || err != nil || half.CloseWrite() != nil {
			abort()
		}
	})
	_, _ = io.Copy(client, remote) // the client sees any error as a closed connection
	abort()
	upload.Wait()
}

// reset closes the client's connection without a response.
func reset(w http.ResponseWriter) {
	if client, _, err := http.NewResponseController(w).Hijack(); err == nil {
		client.Close()
	}
}
