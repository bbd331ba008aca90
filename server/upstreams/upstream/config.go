package upstream

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/url"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// Defaults for the zero fields of Config.
const (
	DefaultTimeout = 10 * time.Minute // inactivity timeout of a request; its client waits no longer
	DefaultLongest = 6 * time.Hour    // total timeout of a request that reports progress
	DefaultBudget  = 512 << 20        // in bytes
	DefaultName    = "mcpraft"
)

// Records provides the stored configuration of upstreams.
type Records interface {
	// Get returns the record of an upstream from this node's replica, or a fault.NotFound error.
	// It is called for every operation, from any goroutine, and should be as cheap as a map lookup.
	Get(alias string) (record.Upstream, error)
	// Operations returns the operations of a REST upstream, or an error if they are no longer those of u.
	Operations(ctx context.Context, u *record.Upstream) ([]record.Operation, error)
}

// A Catalog has the cluster's listings of upstreams.
type Catalog interface {
	// InitializeResult returns the initialize result that the catalog has for an upstream, or nil.
	InitializeResult(alias string) []byte
	// Listed returns the result that the catalog has for initialize or a list method, or nil unless it is complete.
	Listed(alias, method string) []byte
	// Compare returns the hash of the definition of an item in a replica's response to method, and whether
	// the catalog has another definition of that item.
	Compare(alias, method string, item []byte) (hash [32]byte, conflicts bool)
	// ListChanged is called when an upstream reports a list change in the response to a call. method is the
	// notification's method. It must not block. Listen delivers the changes reported outside calls.
	ListChanged(alias, method string)
	// Mark returns the name of this cluster (mcp.MetaCluster) as JSON, or nil. It is sent in the first
	// request to an upstream, which might be this cluster itself.
	Mark() []byte
}

// Keys provides the operations of the cluster's key ring.
type Keys interface {
	// Assert returns a signed statement of a caller's identity, for upstreams with an identity header.
	Assert(audience string, c *exchange.Caller) (string, error)
	// Revision changes with the keys of Assert. An assertion is not reused after a change.
	Revision() uint64
	// MAC returns a value that all nodes derive from parts, and that nobody else can compute.
	MAC(purpose string, parts ...[]byte) []byte
}

// A Config holds the options of an Upstreams.
type Config struct {
	Secrets      *Secrets    // this node's credentials for upstreams; may be nil
	AllowPrivate bool        // allows dialing private and loopback addresses
	TLS          *tls.Config // for https, tls and wss; nil means the system roots and TLS 1.2 or newer

	Private *outbound.PrivateAccess // like AllowPrivate, but it can change; may be nil

	// Dial replaces the dialer, for in-memory networks. It must not connect to addresses that an
	// outbound.Guard would deny. Nil means TCP through an outbound.Guard.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	Resolve      ResolveFunc   // finds the replicas for record.BalanceDNS; nil means the system's resolver
	InputTimeout time.Duration // how long a process or connection stays in use for a call that awaits input

	// Proxy returns the proxy for a URL, or nil for none. If Proxy and Dial are both nil, the
	// proxies come from the environment.
	Proxy func(*url.URL) (*url.URL, error)

	dialProxy httpclient.DialFunc // allows any address, because the operator chose the proxy

	initialized func(*upstream, *sessionState) // if not nil, called with each response to initialize; see Try
	trial       bool                           // see Try

	// ExtraConnections limits the connections that all HTTP upstreams together hold beyond the
	// guaranteed part of their pools. That part is DefaultPoolSize plus DefaultPoolOverflow calls
	// for a default pool, and up to 2,048 calls for a configured one. 0 means 8,192.
	ExtraConnections int

	Capacity *capacity.Node // the node's limits; nil means limits for only these upstreams

	Budget  Budget        // limits message bytes in flight; nil means a private budget of DefaultBudget
	Timeout time.Duration // request timeout unless the record sets one; 0 means DefaultTimeout
	Longest time.Duration // total timeout of a request extended by progress; 0 means DefaultLongest

	Name    string // gateway name in User-Agent and clientInfo; "" means DefaultName
	Version string // gateway version in User-Agent and clientInfo; "" means "0"

	Tracer  *trace.Tracer // traces operations forwarded by other nodes; nil disables it
	Metrics *Metrics      // nil means unregistered metrics
	Logger  *slog.Logger  // nil discards logs
}

func (c Config) withDefaults() Config {
	if c.Proxy == nil && c.Dial == nil {
		c.Proxy = outbound.Proxy
	}
	if c.Proxy == nil {
		c.Proxy = func(*url.URL) (*url.URL, error) { return nil, nil }
	}
	if c.Resolve == nil {
		c.Resolve = Resolver("")
	}
	c.dialProxy = c.Dial
	if c.Dial == nil {
		c.Dial = outbound.Guard{AllowPrivate: c.AllowPrivate, Private: c.Private}.DialFunc(httpclient.DialTimeout)
		c.dialProxy = netdial.Dialer{}.DialContext
	}
	if c.Capacity == nil {
		c.Capacity = capacity.NewNode(capacity.Resources{})
	}
	if c.Budget == nil {
		c.Budget = semaphore.NewWeighted(DefaultBudget)
	}
	if c.Timeout == 0 {
		c.Timeout = DefaultTimeout
	}
	if c.Longest == 0 {
		c.Longest = DefaultLongest
	}
	if c.Name == "" {
		c.Name = DefaultName
	}
	if c.Version == "" {
		c.Version = "0"
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}
