package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/admin/internal/events"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/console"
	"github.com/mcpraft/mcpraft/server/admin/internal/backups"
	"github.com/mcpraft/mcpraft/server/admin/internal/cluster"
	"github.com/mcpraft/mcpraft/server/admin/internal/limits"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/admin/internal/sessions"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/firewall"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/lastseen"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// Config holds the options of an [API].
type Config = operation.Config

// A Gate holds the components that admit, authorize and audit requests.
type Gate struct {
	auth       Authenticator
	access     *access.Access
	firewall   *firewall.Firewall
	audit      func(*audit.Operation)
	countToken func(name string)
	console    *console.Console
}

// NewGate returns a Gate. auditLog records each operation that was not already audited as a change.
// countToken receives the name of the API token of each operation, or "".
func NewGate(a Authenticator, rules *access.Access, f *firewall.Firewall, auditLog func(*audit.Operation), countToken func(name string), c *console.Console) *Gate {
	return &Gate{a, rules, f, auditLog, countToken, c}
}

// A Cluster holds the components that reach this node and the other members.
type Cluster struct {
	node       Node
	membership cluster.Membership
	observer   cluster.Observer
	nodes      Nodes
}

// NewCluster returns a Cluster.
func NewCluster(node Node, membership cluster.Membership, observer cluster.Observer, nodes Nodes) *Cluster {
	return &Cluster{node, membership, observer, nodes}
}

// Identity holds the components that manage keys and users.
type Identity struct {
	keys       Keys
	rotation   backups.Rotation
	manager    backups.KeyManager
	flushUsers func(context.Context) error
}

// NewIdentity returns an Identity. flushUsers commits the users that this node has seen but not yet recorded.
func NewIdentity(keys Keys, rotation backups.Rotation, manager backups.KeyManager, flushUsers func(context.Context) error) *Identity {
	return &Identity{keys, rotation, manager, flushUsers}
}

// Upstreams holds the components that manage upstreams.
type Upstreams struct {
	connections upstreams.Upstreams
	trials      upstreams.Trials
	catalog     lookup.Catalog
	sealer      upstreams.Sealer
	accounts    *useraccount.Manager
	sources     upstreams.Sources
	lastSeen    *lastseen.Store
}

// NewUpstreams returns an Upstreams.
func NewUpstreams(u upstreams.Upstreams, trials upstreams.Trials, catalog lookup.Catalog, sealer upstreams.Sealer, accounts *useraccount.Manager, sources upstreams.Sources, lastSeen *lastseen.Store) *Upstreams {
	return &Upstreams{u, trials, catalog, sealer, accounts, sources, lastSeen}
}

// Calls holds the components that MCP requests pass through.
type Calls struct {
	mcp        http.Handler
	sessions   sessions.Sessions
	cache      sessions.Cache
	limits     limits.Limits
	guardrails *guardrail.Guardrails
	approvals  *approval.Approvals
}

// NewCalls returns a Calls. mcp serves the console's MCP requests like the MCP listener, but without
// checking their source.
func NewCalls(mcp http.Handler, s sessions.Sessions, cache sessions.Cache, l limits.Limits, guardrails *guardrail.Guardrails, approvals *approval.Approvals) *Calls {
	return &Calls{mcp, s, cache, l, guardrails, approvals}
}

// History holds the components that store backups and audit events.
type History struct {
	backups backups.Backups
	archive backups.Archive
	audit   *audit.Reader
	sinks   events.Sinks
}

// NewHistory returns a History.
func NewHistory(b backups.Backups, archive backups.Archive, reader *audit.Reader, sinks events.Sinks) *History {
	return &History{b, archive, reader, sinks}
}

// A Node is the local replica. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	AwaitsRestore() error
	CheckClock() error
	Now() time.Time
	Meta() fsm.Meta
	AwaitVersion(ctx context.Context) error
}

// An Authenticator identifies the caller who presents a bearer token. It is called concurrently,
// for each request and for each call on a stream. It returns fault.Unauthenticated for an invalid
// token, and fault.Forbidden for a token from an issuer that is not accepted for this API.
type Authenticator interface {
	Logins
	BrowserSessions
	AuthenticateAdmin(ctx context.Context, token string) (exchange.Caller, error)
	// Authenticate authenticates a token for MCP. MCP clients are allowed to query their identity
	// through this API.
	Authenticate(ctx context.Context, clientID, token, endpoint string) (exchange.Caller, error)
}

// Keys is the cluster's key ring. *keyring.KeyRing implements it.
type Keys interface {
	objects.Keys
	roles.Tokens
}

// A Refusal counts one user's attempts at an action that no role allowed. Nodes exchange these
// records.
type Refusal = roles.Refusal
