package upstream

import (
	"context"
	"net/http"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A transport implements the operations that depend on how an upstream is reached. Accounts, pool
// slots, fallback URLs, timeouts and metrics are the same for all transports.
type transport interface {
	// newLimiter returns the limiter for the calls in a pool.
	newLimiter(u *Upstreams, pool record.Pool) *callLimiter

	// detectEra implements upstream.probe.
	detectEra(ctx context.Context, up *upstream, known *era) (*era, error)

	// tryFast sends d if that needs no wait, and returns the result if it arrives promptly. If it
	// has sent d and has no result, it sets d.pending.
	tryFast(ctx context.Context, up *upstream, d *delivery) *mcp.Message

	// attempt writes d at most once, or continues with d.pending, and returns the response with the ID of
	// the request. repaired is set if the cause of an error has been removed.
	attempt(ctx context.Context, up *upstream, d *delivery, sink Sink) (_ *mcp.Message, repaired bool, _ error)

	// probeToken sends a harmless request with the credential of c, or with the headers in instead. The
	// result has the status 0 if there is no response. like, if not nil, will be compared with the result.
	probeToken(ctx context.Context, c *call, instead http.Header, like *rejection) *rejection

	// exchange sends c once, unless tryFast has sent it, and waits for the response.
	exchange(ctx context.Context, c *call) (*mcp.Message, error)

	// checkHealth sends a cheap request, and records its outcome in the health of s.
	checkHealth(ctx context.Context, s *site)

	// listen reads the messages outside calls until their stream ends, or returns errNoStream.
	listen(ctx context.Context, up *upstream, l *listener) error
}

// traits describes a transport to the code that all transports share. Each trait enables a mechanism,
// so a new transport gets only those that it declares.
type traits struct {
	transport transport

	processes   bool // a session is a child process, which one node runs under a claim
	inClients   bool // each client runs its own process, and attaches it to the node that it uses
	connections bool // a session is a network connection, which one node holds under a claim
	detectsSSE  bool // like connections, but only if the server turns out to use HTTP+SSE

	overHTTP   bool           // each message is an HTTP request that carries the credential
	pipe       pipe.Transport // if not nil, opens a connection that carries messages in both directions
	bearerOnly bool           // the credential must be a bearer token
	queryKeys  bool           // the credential can consist of query parameters
	localLists bool           // the node lists the tools itself, so replicas cannot differ
}

// transportTraits is the only place in this package that names the transport of a record.
var transportTraits = map[string]traits{
	record.TransportHTTP:      {transport: streamableTransport{}, overHTTP: true, detectsSSE: true},
	record.TransportSSE:       {transport: sseTransport{}, overHTTP: true, connections: true},
	record.TransportTCP:       {transport: pipeTransport{}, pipe: pipe.TCP{}, connections: true, bearerOnly: true},
	record.TransportWebSocket: {transport: pipeTransport{}, pipe: pipe.WebSocket{}, connections: true},
	record.TransportStdio:     {transport: stdioTransport{}, processes: true},
	record.TransportClient:    {transport: clientTransport{}, inClients: true},
	record.TransportREST:      {transport: restTransport{}, overHTTP: true, queryKeys: true, localLists: true},
}

func traitsOf(rec *record.Upstream) traits { return transportTraits[rec.Transport] }

// stdio reports whether the server is a process, which has no address and whose era is its own.
func (t *traits) stdio() bool { return t.processes || t.inClients }

// piped reports whether one connection carries the messages in both directions.
func (t *traits) piped() bool { return t.pipe != nil }
