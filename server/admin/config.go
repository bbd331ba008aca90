package admin

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/console"
	"github.com/mcpraft/mcpraft/server/admin/internal/apply"
	"github.com/mcpraft/mcpraft/server/admin/internal/backups"
	"github.com/mcpraft/mcpraft/server/admin/internal/cluster"
	"github.com/mcpraft/mcpraft/server/admin/internal/limits"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/admin/internal/sessions"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/observability/logbuffer"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/firewall"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
	"github.com/mcpraft/mcpraft/server/upstreams/lastseen"
	"github.com/mcpraft/mcpraft/server/upstreams/sources"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// Config holds the dependencies of an [API]. Every field without a documented default is required.
type Config struct {
	Node          string // name of this node
	Replica       raftnode.Replica
	Membership    Membership
	Observer      Observer
	Workers       func() adminapi.Worker // returns the supervision tree
	Authenticator Authenticator
	Credentials   Credentials
	Sealer        Sealer
	Assertions    credential.Assertions // the token files that credentials can refer to
	Backups       Backups
	Archive       Archive
	Upstreams     Upstreams
	Catalog       Catalog
	Access        *access.Access // the access rules
	Firewall      *firewall.Firewall
	Proxies       auth.Proxies // proxies trusted to report the client's address
	Refusals      Refusals
	Limits        Limits
	Numbers       Numbers
	Cache         Cache
	Nodes         Nodes
	Sessions      Sessions
	Streams       func(ctx context.Context, sessions []string) map[string]uint64 // counts the open GET streams of sessions on all nodes; nil disables counting
	Settings      string                                                         // this node's configuration with the source of each value, without secrets
	Log           *logbuffer.Lines                                               // this node's recent log lines; nil if they are not retained
	Console       *console.Console
	Logins        Logins
	Browsers      BrowserSessions                                                          // if nil, a console session lasts as long as its token
	AwaitsRestore func() error                                                             // see raftnode.Node.AwaitsRestore; can be nil
	MCP           http.Handler                                                             // serves the console's MCP requests like the MCP listener, but without checking their source
	Ended         func(*audit.Operation)                                                   // if not nil, called after each operation that was not already audited as a change
	KeyManager    KeyManager                                                               // the key manager; if nil, key operations are unsupported
	Sinks         func(context.Context) ([]adminapi.AuditSink, error)                      // lists the audit sinks; nil means no sinks
	Audit         *audit.Reader                                                            // reads the audit log
	Issuers       map[string]string                                                        // IDs of the trusted issuers, by configured name
	Binder        auth.Binder                                                              // completes callers as authentication does
	Directories   func(view *fsm.View, withUsers bool) ([]adminapi.DirectoryStatus, error) // if not nil, describes the SCIM directories
	OpenIssuers   []string                                                                 // IDs of the issuers that the subject anyone does not include
	Standing      []record.Principal                                                       // holders of the tokens in the node's configuration; administrators regardless of the rules
	Tracer        *trace.Tracer                                                            // traces operations; nil disables tracing
	Registerer    prometheus.Registerer                                                    // registers this package's metrics
	Gatherer      prometheus.Gatherer                                                      // source of /metrics
	Logger        *slog.Logger                                                             // nil means discard

	// Refresh lists an upstream again on the leader. failure is the reason if the listing failed.
	Refresh func(ctx context.Context, alias string) (failure string, err error)
	// TryUpstream runs a connection test. If it is nil, connection tests are unsupported.
	TryUpstream func(context.Context, upstream.Trial) (upstream.TrialResult, error)
	// CheckSecret, if not nil, rejects an upstream that cannot use the node secret that it names.
	CheckSecret func(*record.Upstream) error
	// Sources queries registries. If it is nil, searches and update checks are unsupported.
	Sources *sources.Sources
	// Connections manages users' accounts at upstreams. If it is nil, they are unsupported.
	Connections *useraccount.Manager
	// PublicURL is the URL at which clients reach the MCP listener, or "" if there is none.
	PublicURL string
	// SignInURL is the URL of the gateway as an authorization server, or "" if it is not one.
	SignInURL string
	// FlushUsers, if not nil, commits the users that this node has seen but not yet recorded.
	FlushUsers func(context.Context) error
	// FlushUsage, if not nil, makes a node commit its usage counts, and reports whether it did.
	FlushUsage func(ctx context.Context, node string) (bool, error)
	// CountToken, if not nil, receives the name of the API token of each operation, or "".
	CountToken func(name string)

	// Keys is needed for applies, which are unsupported if it is nil.
	Keys Keys
	// Directory is nil if this node has no state directory.
	Directory Directory
	// HashToken returns the stored form of an API token's secret, as [keyring.KeyRing.HashToken] does.
	HashToken func(name, secret string) (keyring.Secret, error)
	// RevokeKeys replaces the cluster's keys, as [keyring.Rotation.Revoke] does. If it is nil, the request is
	// unsupported.
	RevokeKeys func(ctx context.Context, actor record.Principal) (raftnode.Receipt, error)

	// Guardrails can be nil, which means no guardrails. GuardrailCounts returns the counters of a node.
	Guardrails      *guardrail.Guardrails
	GuardrailCounts func(ctx context.Context, node string) ([]adminapi.GuardrailCounts, error)
	Approvals       *approval.Approvals
	HasConsoleURL   bool // links to approvals use a configured URL

	// SCIMGroups holds the setting scim.groups of each issuer that uses SCIM, by ID.
	SCIMGroups map[string]string

	Laptop   bool            // the node belongs to one user, who holds its bootstrap token
	LastSeen *lastseen.Store // can be nil

	RegistryNamespace string // precedes the names of listings in the Registry API

	// NodeConfigs is needed for reloads and comparisons, which are unsupported if it is nil.
	NodeConfigs NodeConfigs
	// CurrentSettings, if not nil, returns the replacement for Settings.
	CurrentSettings func() string
	// Outcomes, if not nil, returns the latest outcomes on a node; see problems.Tracker.Report.
	Outcomes func(ctx context.Context, node string, aliases []string) (problems.Report, error)

	// FailingUpstreams, if not nil, returns the reason for each upstream that is failing on a node.
	FailingUpstreams func(ctx context.Context, node string) (map[string]string, error)
	// IgnoredAddresses, if not nil, returns how many addresses in DNS exceed an upstream's limit of replicas.
	IgnoredAddresses func(alias string) int
	// NodeCertificates, if not nil, returns the state of a node's certificate files.
	NodeCertificates func(ctx context.Context, node string) (certexpiry.Report, error)
	// UpstreamCertificates, if not nil, returns the stored certificates of the enabled upstreams, by alias.
	UpstreamCertificates func(ctx context.Context) (map[string][]certexpiry.Certificate, error)
	// LastResponses, if not nil, returns the time of each upstream's latest response to a node. If the node
	// does not respond, the result still has Since.
	LastResponses func(ctx context.Context, node string) (upstream.Responses, error)
}

// An Authenticator identifies the caller who presents a bearer token. It is called concurrently,
// for each request and for each call on a stream. It returns fault.Unauthenticated for an invalid
// token, and fault.Forbidden for a token from an issuer that is not accepted for this API.
type Authenticator interface {
	AuthenticateAdmin(ctx context.Context, token string) (exchange.Caller, error)
	// Authenticate authenticates a token for MCP. MCP clients are allowed to query their identity
	// through this API.
	Authenticate(ctx context.Context, clientID, token, endpoint string) (exchange.Caller, error)
}

// The topics declare the methods of these interfaces, next to the code that calls them.
type (
	// Membership reads and changes the members of the cluster.
	Membership interface{ cluster.Membership }
	// An Observer reports this node's local status.
	Observer interface{ cluster.Observer }
	// NodeConfigs reaches the configuration of any member.
	NodeConfigs interface{ cluster.NodeConfigs }
	// Numbers fetches the recent metrics of a node.
	Numbers interface{ cluster.Numbers }
	// Credentials manages the secrets that authenticate callers.
	Credentials interface{ roles.Credentials }
	// A Sealer encrypts the secret of the named upstream credential.
	Sealer interface{ upstreams.Sealer }
	// Upstreams reports the state of the nodes' upstream connections and processes.
	Upstreams interface{ upstreams.Upstreams }
	// A Catalog provides the merged lists of all upstreams.
	Catalog interface{ lookup.Catalog }
	// Sessions reaches the sessions of every backend.
	Sessions interface{ sessions.Sessions }
	// Cache reaches the response cache of any node.
	Cache interface{ sessions.Cache }
	// Limits reports the usage of rate limits.
	Limits interface{ limits.Limits }
	// Backups manages the cluster's backups in this node's destination.
	Backups interface{ backups.Backups }
	// Archive is the log archive in this node's destination.
	Archive interface{ backups.Archive }
	// KeyManager is the key manager.
	KeyManager interface{ backups.KeyManager }
	// Keys provides the keyed functions of the cluster's key ring, as keyring.KeyRing does.
	Keys interface{ objects.Keys }
	// A Directory provides this node's copy of the state directory.
	Directory interface{ apply.Directory }
)

// ProbeSynced selects the strict form of the checks of adminapi.Readyz from an [Observer].
const ProbeSynced = cluster.ProbeSynced

// Refusals lists the requests that no role allowed on a node since it started.
type Refusals interface {
	Refusals(ctx context.Context, node string) ([]Refusal, error)
}

// A Refusal counts one user's attempts at an action that no role allowed. Nodes exchange these
// records.
type Refusal roles.Refusal

// refusals converts the result of Config.Refusals for package roles.
func (a *API) refusals(ctx context.Context, node string) (list []roles.Refusal, err error) {
	given, err := a.c.Refusals.Refusals(ctx, node)
	for _, r := range given {
		list = append(list, roles.Refusal(r))
	}
	return list, err
}
