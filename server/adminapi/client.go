package adminapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// DefaultTimeout is the timeout of a call if Config.Timeout is not set.
const DefaultTimeout = 30 * time.Second

// Config configures a [Client].
type Config struct {
	Addrs   []string      // admin addresses of the nodes, as host:port or http(s)://host:port; tried in order, starting with the last to respond
	Token   string        // bearer token; not sent if empty
	TLS     *tls.Config   // for https addresses; nil means the defaults. If set, a bare host:port uses https
	Timeout time.Duration // limit for one call across all addresses; 0 means DefaultTimeout

	// Override sets WriteOptions.Override in every request.
	Override bool

	// CurrentToken, if not nil, replaces Token for HTTP requests. It is called for each request.
	CurrentToken func() string

	// Named, if not nil, receives the names in each HTTP response that has any.
	Named func(Names)

	// Trial, if not nil, receives the progress of each trial for which a change waits. The client repeats such
	// a request until the trial ends, and Timeout applies to each repetition.
	Trial func(alias, progress string)

	// Dial opens a connection. If nil, the client dials TCP. Tests use it to supply pipes.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
}

// A Client calls the admin API. It is safe for concurrent use. Use [ErrorCode] and [AsError] to
// inspect its errors. The package comment describes which requests it retries.
type Client struct {
	targets   []target
	timeout   time.Duration
	override  bool
	onTrial   func(alias, progress string)
	transport transport
	http      *httpTransport // also used for operations that the stream does not support
	last      atomic.Int64   // index of the target that responded last
	paging    paging
}

// A target is the address of one node.
type target struct {
	addr   string // host:port
	secure bool
	index  int
}

func (t target) base() string {
	if t.secure {
		return "https://" + t.addr
	}
	return "http://" + t.addr
}

// A transport sends one request to one node and fills in the reply.
type transport interface {
	do(ctx context.Context, t target, r request, into anyResponse) error
	close()
}

// An anyResponse is an *typedResponse[T] for any T.
type anyResponse interface {
	info() *Info
	result() any
}

// typedResponse is the response that a transport fills in. It is also the body of a stream
// response.
type typedResponse[T any] struct {
	Info
	Result T `cbor:"10,keyasint"`
}

func (a *typedResponse[T]) info() *Info { return &a.Info }
func (a *typedResponse[T]) result() any { return &a.Result }

// New returns a Client that sends each call as an HTTP request. It connects on first use.
func New(c Config) (*Client, error) {
	client, err := newClient(c)
	if err != nil {
		return nil, err
	}
	client.transport = client.http
	return client, nil
}

// NewStream returns a Client that multiplexes concurrent calls over one /v1/stream connection per
// node. It connects on first use.
func NewStream(c Config) (*Client, error) {
	client, err := newClient(c)
	if err != nil {
		return nil, err
	}
	client.transport = newStreamTransport(len(client.targets), c.Token, client.http.dial)
	return client, nil
}

func newClient(c Config) (*Client, error) {
	if len(c.Addrs) == 0 {
		return nil, fault.New(fault.Invalid, "no node address specified").
			WithHint("specify at least one admin address, such as 127.0.0.1:7441")
	}
	client := &Client{timeout: c.Timeout, override: c.Override, onTrial: c.Trial}
	if client.timeout <= 0 {
		client.timeout = DefaultTimeout
	}
	for _, addr := range c.Addrs {
		t, err := parseTarget(addr, c.TLS != nil)
		if err != nil {
			return nil, err
		}
		t.index = len(client.targets)
		client.targets = append(client.targets, t)
	}
	client.http = newHTTPTransport(c)
	return client, nil
}

func parseTarget(addr string, secure bool) (target, error) {
	scheme, rest, ok := strings.Cut(addr, "://")
	if !ok {
		scheme, rest = "http", addr
		if secure {
			scheme = "https"
		}
	}
	u, err := url.Parse(scheme + "://" + rest)
	if err == nil && (scheme == "http" || scheme == "https") && u.Host != "" && strings.Trim(u.Path, "/") == "" && u.RawQuery == "" {
		if u.Port() == "" {
			u.Host = net.JoinHostPort(u.Hostname(), map[string]string{"http": "80", "https": "443"}[scheme])
		}
		return target{addr: u.Host, secure: scheme == "https"}, nil
	}
	return target{}, fault.New(fault.Invalid, "invalid address %q: must be host:port or http(s)://host:port", addr)
}

// Close closes the client's streams and idle connections, and waits for their goroutines to exit.
// Calls in flight on a stream fail.
func (c *Client) Close() {
	c.transport.close()
	c.http.close()
}

// Addrs returns the client's addresses as host:port, in the configured order.
func (c *Client) Addrs() []string {
	list := make([]string, len(c.targets))
	for i, t := range c.targets {
		list[i] = t.addr
	}
	return list
}

// call performs one operation, failing over to other nodes as needed.
func call[T any](ctx context.Context, c *Client, r request) (T, Info, error) {
	a, by := new(typedResponse[T]), c.transport
	if r.op() > MaxOp {
		by = c.http // not available on the stream
	}
	if _, write := r.options(); write != nil && c.override {
		write.Override = true
	}
	send := func() error {
		return c.each(ctx, retrySafetyOf(r), func(ctx context.Context, t target) error {
			*a = typedResponse[T]{}
			return by.do(ctx, t, r, a)
		})
	}
	err := c.awaitTrials(ctx, send)
	if _, write := r.options(); fault.Of(err) == fault.Quota && write != nil && write.Expendable && write.IdempotencyKey != "" {
		write.IdempotencyKey = ""
		err = c.awaitTrials(ctx, send) // fails again if a different quota was exhausted
	}
	if page, ok := any(&a.Result).(paged); ok && err == nil {
		err = c.paging.advance(r, page.nextCursor())
	}
	if err != nil {
		var none T
		return none, a.Info, err
	}
	a.Addr = c.targets[c.last.Load()].addr
	return a.Result, a.Info, nil
}

// A retrySafety classifies whether a request is safe to retry.
type retrySafety int

const (
	retryRead   retrySafety = iota // a read
	retryKeyed                     // a change that the cluster applies once, by its Idempotency-Key
	retryUnsafe                    // a change that could be applied twice
)

func retrySafetyOf(r request) retrySafety {
	read, write := r.options()
	switch {
	case read != nil:
		return retryRead
	case write.IdempotencyKey != "":
		return retryKeyed
	default:
		return retryUnsafe
	}
}

// each calls try on each target at most once, until it succeeds or fails in a way that another node
// would not fix. The error is always a *fault.Error. Its kind is OutcomeUnknown if a change was
// sent and no node could report the outcome.
func (c *Client) each(ctx context.Context, again retrySafety, try func(context.Context, target) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return c.eachTarget(ctx, again, try)
}

// eachTarget is like each, but does not apply the client's timeout.
func (c *Client) eachTarget(ctx context.Context, again retrySafety, try func(context.Context, target) error) error {
	var tried []string
	var last *fault.Error // the latest error response from a node
	var lost *fault.Error // set if a change was sent but got no response
	first := int(c.last.Load())
	for i := range c.targets {
		t := c.targets[(first+i)%len(c.targets)]
		err := try(ctx, t)
		if err == nil {
			c.last.Store(int64(t.index))
			return nil
		}
		if answered, ok := errors.AsType[*fault.Error](err); ok {
			last = explainOlderRelease(answered, t.addr).WithDetail("addr", t.addr)
			if !canTryOtherNode(answered.Kind) || runningTrial(answered) != nil {
				c.last.Store(int64(t.index))
				return last
			}
			continue
		}
		if _, unsent := errors.AsType[*unsentError](err); !unsent && again != retryRead {
			lost = unknown(t, err)
		}
		switch {
		case lost != nil && (again == retryUnsafe || ctx.Err() != nil):
			return lost
		case ctx.Err() != nil:
			return timedOut(ctx, c.timeout, t, err)
		}
		tried = append(tried, fmt.Sprintf("%s: %v", t.addr, err))
	}
	switch {
	case lost != nil:
		return lost
	case last != nil:
		return last
	default:
		return unreachable(tried)
	}
}

// canTryOtherNode reports whether an error of kind k means that nothing was appended to the log and
// another node may succeed.
func canTryOtherNode(k fault.Kind) bool {
	return k == fault.NoLeader || k == fault.Unavailable || k == fault.Unreachable || k == fault.Stale
}

// unsentError wraps a failure that occurred before the node could act on any part of the request.
type unsentError struct{ error }

func (e *unsentError) Unwrap() error { return e.error }

func unknown(t target, err error) *fault.Error {
	return fault.New(fault.OutcomeUnknown, "%s did not respond to the change (%v): it may or may not have been applied", t.addr, err).
		WithStep(fault.StepRepeatRequest).
		WithHint("read the record to check; with an Idempotency-Key, the same change can be retried safely").
		WithDetail("addr", t.addr)
}

func timedOut(ctx context.Context, limit time.Duration, t target, err error) *fault.Error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return &fault.Error{Kind: fault.Timeout, Message: "the caller canceled the call", Cause: context.Cause(ctx)}
	}
	return fault.New(fault.Timeout, "%s did not respond in time (%v)", t.addr, err).
		WithHint("the timeout is %v; to check whether the cluster has a leader, run: mcpraft status", limit).
		WithDetail("addr", t.addr)
}
