package upstream

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// A TestConfig has the options of Config, and the dependencies that a test provides. NewTest fakes the others.
type TestConfig struct {
	Secrets          *Secrets
	AllowPrivate     bool
	TLS              *tls.Config
	Private          *outbound.PrivateAccess
	Dial             func(ctx context.Context, network, addr string) (net.Conn, error)
	Resolve          ResolveFunc
	InputTimeout     time.Duration
	Proxy            func(*url.URL) (*url.URL, error)
	ExtraConnections int
	Capacity         *capacity.Node
	Budget           Budget
	Timeout          time.Duration
	Longest          time.Duration
	Name             string
	Version          string
	Tracer           *trace.Tracer
	Metrics          *Metrics
	Logger           *slog.Logger

	Lookup      func(alias string) (record.Upstream, error)
	Operations  func(context.Context, *record.Upstream) ([]record.Operation, error)
	Sessions    Sessions
	ListChanged func(alias, method string)
	Listed      func(alias string) []byte
	Compare     func(alias, method string, item []byte) ([32]byte, bool)
	Mark        func() []byte
	Credentials TestCredentials
	Certificate func(ctx context.Context, name string) (*tls.Certificate, error)
	Accounts    Accounts
	Assert      func(audience string, c *exchange.Caller) (string, error)
	KeyRevision func() uint64
	Children    TestChildren
}

// TestCredentials is Credentials without certificates.
type TestCredentials interface {
	Get(ctx context.Context, name string) (header, value string, err error)
	Refused(name, header, value string) bool
}

// TestChildren has the parts of a Hosting that a test provides.
type TestChildren struct {
	Self    string
	Claims  Claims
	Changes <-chan struct{}
	Changed func() (claims []string, all bool) // nil reports all claims
	Peers   Peers
	Others  func() []string
	Runner  *process.Runner
	Command func(name string) (process.Command, bool)
	Present func(context.Context, record.Principal) bool
}

type fakeChanges struct {
	signal <-chan struct{}
	take   func() ([]string, bool)
}

func (c fakeChanges) Changes() <-chan struct{} { return c.signal }

func (c fakeChanges) TakeChanges() (claims []string, all bool) {
	if c.take == nil {
		return nil, true
	}
	return c.take()
}

// NewTest calls New with the options and dependencies in c.
func NewTest(c TestConfig) *Upstreams {
	k := c.Children
	if k.Runner == nil {
		k.Runner = process.NewRunner(process.Config{})
	}
	h := Hosting{k.Self, k.Claims, fakeChanges{k.Changes, k.Changed}, k.Peers, k.Runner, nil, namedCommands{find: k.Command}, k.Present, func(string, record.Principal, HostUse) {}}
	if k.Command == nil {
		h.programs = NoHosting().programs
	}
	if h.present == nil {
		h.present = func(context.Context, record.Principal) bool { return true }
	}
	sessions := fakeSessions{cmp.Or[Sessions](c.Sessions, NoSessions{}), k.Others}
	return New(fakeRecords{&c}, sessions, fakeCatalog{&c}, fakeCredentials{&c}, cmp.Or[Accounts](c.Accounts, NoAccounts{}), fakeKeys{&c}, h, Config{
		Secrets: c.Secrets, AllowPrivate: c.AllowPrivate, TLS: c.TLS, Private: c.Private, Dial: c.Dial, Resolve: c.Resolve,
		InputTimeout: c.InputTimeout, Proxy: c.Proxy, ExtraConnections: c.ExtraConnections, Capacity: c.Capacity, Budget: c.Budget, Timeout: c.Timeout,
		Longest: c.Longest, Name: c.Name, Version: c.Version, Tracer: c.Tracer, Metrics: c.Metrics, Logger: c.Logger,
	})
}

type (
	fakeRecords     struct{ *TestConfig }
	fakeCatalog     struct{ *TestConfig }
	fakeCredentials struct{ *TestConfig }
	fakeKeys        struct{ *TestConfig }
	fakeSessions    struct {
		Sessions
		others func() []string
	}
)

// orZero calls f, unless it is nil.
func orZero[T any](f func() T) (v T) {
	if f != nil {
		v = f()
	}
	return v
}

func (f fakeSessions) OtherNodes() []string { return orZero(f.others) }

func (f fakeRecords) Get(alias string) (record.Upstream, error) { return f.Lookup(alias) }

func (f fakeRecords) Operations(ctx context.Context, u *record.Upstream) ([]record.Operation, error) {
	return f.TestConfig.Operations(ctx, u)
}

func (f fakeCatalog) Mark() []byte { return orZero(f.TestConfig.Mark) }

func (fakeCatalog) Listed(string, string) []byte { return nil }

func (f fakeCatalog) InitializeResult(alias string) []byte {
	if f.TestConfig.Listed == nil {
		return nil
	}
	return f.TestConfig.Listed(alias)
}

func (f fakeCatalog) Compare(alias, method string, item []byte) (hash [32]byte, conflicts bool) {
	if f.TestConfig.Compare == nil {
		return hash, false
	}
	return f.TestConfig.Compare(alias, method, item)
}

func (f fakeCatalog) ListChanged(alias, method string) {
	if f.TestConfig.ListChanged != nil {
		f.TestConfig.ListChanged(alias, method)
	}
}

func (f fakeCredentials) Get(ctx context.Context, name string) (header, value string, err error) {
	if f.Credentials == nil {
		return "", "", fault.New(fault.Unavailable, "credential %q does not exist", name)
	}
	return f.Credentials.Get(ctx, name)
}

func (fakeCredentials) Confirm(_ context.Context, _ *record.Upstream, _, header, value string) (string, string, error) {
	return header, value, nil
}

func (f fakeCredentials) Refused(name, header, value string) bool {
	return f.Credentials != nil && f.Credentials.Refused(name, header, value)
}

func (f fakeCredentials) Certificate(ctx context.Context, name string) (*tls.Certificate, error) {
	return f.TestConfig.Certificate(ctx, name)
}

func (f fakeKeys) Revision() uint64 { return orZero(f.KeyRevision) }

func (f fakeKeys) Assert(audience string, c *exchange.Caller) (string, error) {
	return f.TestConfig.Assert(audience, c)
}

func (fakeKeys) MAC(purpose string, parts ...[]byte) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q%q", purpose, parts))
	return sum[:16]
}

// StopIdleAtOnce lets any idle process stop to free memory. Call it before Run.
func (u *Upstreams) StopIdleAtOnce() { u.children.minIdle = 0 }

// namedCommands implements Programs for upstreams without a package.
type namedCommands struct {
	Programs
	find func(name string) (process.Command, bool)
}

func (c namedCommands) Command(u *record.Upstream) (process.Command, bool) { return c.find(u.Command) }
