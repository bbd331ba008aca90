package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// Limits. Only the defaults can be overridden in a Config.
const (
	MaxBody   = 4 << 20  // the default of Config.MaxRequestSize
	MaxHeader = 32 << 10 // bytes of headers per request; for http.Server.MaxHeaderBytes

	maxSubscription = 64 << 10 // bytes per subscriptions/listen, which stays in memory while it lasts

	DefaultRequests            = 8192    // concurrent POST and DELETE requests
	DefaultStreams             = 120_000 // concurrent GET streams, subscriptions and connections
	DefaultStreamsPerPrincipal = 1024    // the same, per principal

	// DefaultIdleTimeout exceeds the 600 s for which Google Cloud's load balancers reuse a connection.
	DefaultIdleTimeout = 620 * time.Second

	bodyTimeout     = 30 * time.Second // from the end of the headers to the end of the body
	eventTimeout    = 10 * time.Second // for a client to read one event; extended by eventPace
	responseTimeout = 60 * time.Second // for a client to read a JSON body
	budgetTimeout   = 5 * time.Second  // for a body to obtain memory from the budget

	eventPace = 256 << 10 // minimum bytes per second for an event; 16 MiB get about a minute, as in JSON
)

// An Authenticator identifies callers by their credentials. It must be safe for concurrent use. Its
// result is reused for later requests with identical headers on the same connection, until Recheck
// is called or the credentials expire.
type Authenticator interface {
	// Authenticate returns the caller for a bearer token. clientID is the client's self-reported
	// name, which is "" over HTTP, and endpoint is the requested path. A missing or invalid token
	// yields fault.Unauthenticated with a human-readable message and hint. A blocked caller is
	// returned together with fault.Forbidden.
	Authenticate(ctx context.Context, clientID, credentials, endpoint string) (exchange.Caller, error)

	// Again reports whether a cached caller is still valid without Authenticate.
	Again(*exchange.Caller) bool

	// ProvenHolder names a token's user without counting an authentication.
	ProvenHolder(ctx context.Context, credentials string) record.Principal

	// Challenge returns the WWW-Authenticate value for a request that was rejected with err.
	Challenge(r *http.Request, err error) string

	// Metadata returns the handler of /.well-known/* (RFC 9728).
	Metadata() http.Handler
}

// A Guard decides which requests the node accepts.
type Guard interface {
	// Starting returns an error while the node lacks the cluster's policy or keys. Every request except a
	// health probe then gets that error, and a session's stream is told to reconnect.
	Starting() error

	// Refuses returns the reason why no messages are accepted now, or nil.
	Refuses() error

	// Firewall rejects requests from denied client addresses, as resolved through Config.Proxies. Call
	// Recheck when its rules change.
	Firewall(r *http.Request, client string) error

	// Blocked cheaply selects the callers whose streams are revalidated first.
	Blocked(*exchange.Caller) bool
}

// An Auditor counts and audits messages.
type Auditor interface {
	// Ended is called for each completed message with its HTTP method and path.
	Ended(m *exchange.Message, method, endpoint string)

	// Notes reports whether Ended must be called for successful messages of a method.
	Notes(method string) bool

	// Lists reports whether a server lists a tool. Only listed tools get individual metrics.
	Lists(server, tool string) bool
}

// A Host is the rest of the node.
type Host interface {
	// Ready reports whether the node can serve MCP, and Live whether the process works. They decide the
	// health checks.
	Ready() bool
	Live() bool

	// Sheds reports whether HTTP responses should close their connection, because a load balancer that
	// forwards connections diverts only new connections. It is called for every request.
	Sheds() bool

	// Forward passes an HTTP+SSE message to Deliver on another node.
	Forward(ctx context.Context, node string, p Posted) error

	// Pages serves /, /portal, and /connections with the paths below it to browsers. It must reject
	// cross-origin requests itself. path has no prefix, and q has no caller.
	Pages(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request)

	// Registry serves GET requests for /v0.1/servers and the paths below it, from any origin. q has a caller
	// only if the request has a token.
	Registry(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request)
}

// A Budget limits the total bytes of messages in memory, including request bodies.
// It is implemented by *semaphore.Weighted.
type Budget interface {
	TryAcquire(n int64) bool
	Acquire(ctx context.Context, n int64) error
	Release(n int64)
}

// Config holds the options of a Frontend.
type Config struct {
	Node string // this node's name

	// Loopback is true if the listener accepts only local connections. The Host header must then
	// name this machine, which prevents DNS rebinding attacks, and local origins are allowed.
	Loopback bool
	// Origins lists the allowed browser origins in the forms that ParseOrigin accepts. Their hosts
	// are also accepted as Host, for proxies that forward it. Requests without an Origin header are
	// not affected.
	Origins []string
	// PublicURL is the URL at which clients reach this port; it can be empty. Its host is accepted
	// as Host. Its path is optional in requests, and starts every path in responses.
	PublicURL string

	Proxies auth.Proxies // proxies that are trusted to report the client's address

	// OAuth, if not nil, serves /register, /token and /revoke. Host.Pages then also serves /authorize.
	OAuth func(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request)
	// SCIM, if not nil, serves the paths below /scim/ISSUER/v2.
	SCIM SCIMHandler

	// Attach, if not nil, serves the connection to a process that a client on this machine runs, until ctx
	// or the connection ends. It calls accept to open the connection, unless it returns an error first.
	Attach func(ctx context.Context, q *exchange.Request, accept func(pipe.Limits) (pipe.Wire, error)) error

	SSE bool // enables HTTP+SSE

	Streams             int // concurrent GET streams and subscriptions; 0 means DefaultStreams
	StreamsPerPrincipal int // the same, per principal; 0 means DefaultStreamsPerPrincipal

	MaxRequestSize int           // bytes per message, up to mcp.MaxInbound; 0 means MaxBody
	IdleTimeout    time.Duration // between two requests of an HTTP connection; 0 means DefaultIdleTimeout

	Tracer     *trace.Tracer         // nil disables tracing
	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// Validate reports all errors in c.
func (c *Config) Validate() error {
	var errs []error
	for name, n := range map[string]int{"streams": c.Streams, "streams_per_principal": c.StreamsPerPrincipal} {
		if n < 0 {
			errs = append(errs, fmt.Errorf("%s: %d is negative", name, n))
		}
	}
	if c.MaxRequestSize < 0 || c.MaxRequestSize > mcp.MaxInbound {
		errs = append(errs, fmt.Errorf("invalid max_request_size: must be from 0 to %d", mcp.MaxInbound))
	}
	if c.IdleTimeout < 0 {
		errs = append(errs, errors.New("invalid idle_timeout: must not be negative"))
	}
	for _, origin := range c.Origins {
		if _, err := ParseOrigin(origin); err != nil {
			errs = append(errs, err)
		}
	}
	if _, err := weburl.ParsePublic(c.PublicURL); err != nil && weburl.Prefix(c.PublicURL) != "" {
		errs = append(errs, fmt.Errorf("invalid public URL: %w", err))
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	orElse := func(n *int, value int) {
		if *n == 0 {
			*n = value
		}
	}
	c.IdleTimeout = cmp.Or(c.IdleTimeout, DefaultIdleTimeout)
	orElse(&c.MaxRequestSize, MaxBody)
	orElse(&c.Streams, DefaultStreams)
	orElse(&c.StreamsPerPrincipal, DefaultStreamsPerPrincipal)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}
