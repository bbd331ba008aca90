package adminapi

import "net/http"

//go:generate go run ../../test/internal/apigen -root ../..

// A definition declares an operation. The client's methods and the descriptions of the API are generated
// from the source of this table; see docs/internals/admin-api.md.
type definition struct {
	Operation
	tag     string // its group in the OpenAPI description
	request any    // a value of the request type; for a long-running operation, of the body
	result  any    // a value of the result type
	media   string // the media types of a response that has no result type, separated by spaces
	traits  trait
}

// A trait is a set of properties of an operation.
type trait uint16

const (
	conditional      trait = 1 << iota // accepts If-Match
	idempotent                         // accepts Idempotency-Key
	optionalBody                       // accepts a request without a body
	creates                            // responds with 201
	longRunning                        // responds with WorkLine values
	reportsProgress                    // the client's method takes a Progress
	takesReadOptions                   // accepts the parameters of ReadOptions, although it has no request type
	upgrades                           // responds with 101
	ownMethod                          // the client's method is not generated
	serverOnly                         // the client has no method; request and result are strings that name types of the server
)

// definitions lists the operations. The comment above a row has its summary, and then its description.
var definitions = []definition{
	// Register a name, or replace the entry whose revision matches If-Match.
	//
	// Without If-Match, the request fails with 409 if the entry exists. The key of a live session cannot
	// be registered.
	{
		Operation: Operation{OpRegister, "registry.register", http.MethodPut, "/v1/registry/{type}/{key...}", true},
		tag:       "registry",
		request:   new(RegisterRequest),
		result:    Receipt{},
		traits:    conditional | idempotent | optionalBody,
	},
	// Unregister a name.
	{
		Operation: Operation{OpUnregister, "registry.unregister", http.MethodDelete, "/v1/registry/{type}/{key...}", true},
		tag:       "registry",
		request:   new(UnregisterRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Look up a registry entry.
	{
		Operation: Operation{OpWhereIs, "registry.whereis", http.MethodGet, "/v1/registry/{type}/{key...}", false},
		tag:       "registry",
		request:   new(WhereIsRequest),
		result:    Entry{},
	},
	// List the entries of a type, sorted by key.
	//
	// Live sessions are entries of type `session`. Their keys are shown as hashes.
	{
		Operation: Operation{OpEntries, "registry.list", http.MethodGet, "/v1/registry/{type}", false},
		tag:       "registry",
		request:   new(EntriesRequest),
		result:    Page[Entry]{},
	},
	// Open a session.
	//
	// Intended for tooling and tests. MCP clients open sessions with `initialize`. A request with an
	// Idempotency-Key must set `id`.
	//
	// Only this response includes the ID of the session.
	{
		Operation: Operation{OpCreateSession, "sessions.create", http.MethodPost, "/v1/sessions", true},
		tag:       "sessions",
		request:   new(CreateSessionRequest),
		result:    CreatedSession{},
		traits:    idempotent | optionalBody | creates,
	},
	// List the sessions that match all filters.
	//
	// A page can have fewer items than `limit`, or none, and still have a `next`.
	{
		Operation: Operation{OpSessions, "sessions.list", http.MethodGet, "/v1/sessions", false},
		tag:       "sessions",
		request:   new(SessionsRequest),
		result:    SessionPage{},
	},
	// Show a session.
	{
		Operation: Operation{OpSession, "sessions.show", http.MethodGet, "/v1/sessions/{id}", false},
		tag:       "sessions",
		request:   new(SessionRequest),
		result:    Session{},
	},
	// End a session immediately. A tombstone remains for a limited time.
	{
		Operation: Operation{OpKillSession, "sessions.kill", http.MethodDelete, "/v1/sessions/{id}", true},
		tag:       "sessions",
		request:   new(KillSessionRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Suspend a session until it is resumed.
	{
		Operation: Operation{OpSuspendSession, "sessions.suspend", http.MethodPost, "/v1/sessions/{id}/suspend", true},
		tag:       "sessions",
		request:   new(SuspendSessionRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Resume a suspended session.
	{
		Operation: Operation{OpResumeSession, "sessions.resume", http.MethodPost, "/v1/sessions/{id}/resume", true},
		tag:       "sessions",
		request:   new(ResumeSessionRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Show the cluster-wide session settings.
	{
		Operation: Operation{OpSessionSettings, "sessions.settings", http.MethodGet, "/v1/settings/sessions", false},
		tag:       "sessions",
		request:   new(SessionSettingsRequest),
		result:    SessionSettings{},
	},
	// Replace all of the settings.
	//
	// Lowering a limit rejects new sessions but does not end existing sessions.
	{
		Operation: Operation{OpPutSessionSettings, "sessions.put_settings", http.MethodPut, "/v1/settings/sessions", true},
		tag:       "sessions",
		request:   new(PutSessionSettingsRequest),
		result:    Receipt{},
		traits:    idempotent,
	},
	// Add an upstream, or replace the upstream whose revision matches If-Match.
	{
		Operation: Operation{OpPutUpstream, "upstreams.put", http.MethodPut, "/v1/upstreams/{alias}", true},
		tag:       "upstreams",
		request:   new(PutUpstreamRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// List the upstreams, sorted by alias.
	{
		Operation: Operation{OpUpstreams, "upstreams.list", http.MethodGet, "/v1/upstreams", false},
		tag:       "upstreams",
		request:   new(UpstreamsRequest),
		result:    Page[Upstream]{},
	},
	// Show an upstream.
	{
		Operation: Operation{OpUpstream, "upstreams.show", http.MethodGet, "/v1/upstreams/{alias}", false},
		tag:       "upstreams",
		request:   new(UpstreamRequest),
		result:    Upstream{},
	},
	// Remove an upstream.
	{
		Operation: Operation{OpRemoveUpstream, "upstreams.remove", http.MethodDelete, "/v1/upstreams/{alias}", true},
		tag:       "upstreams",
		request:   new(RemoveUpstreamRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// List the cluster members with their self-reported status.
	//
	// The node queries each member and waits at most half a second.
	{
		Operation: Operation{OpMembers, "members.list", http.MethodGet, "/v1/cluster/members", false},
		tag:       "cluster",
		request:   new(MembersRequest),
		result:    Page[Member]{},
	},
	// Add a running node that does not belong to a cluster.
	//
	// The node joins as a non-voter. It is promoted after it has caught up and been stable for 10 s.
	{
		Operation: Operation{OpAddMember, "members.add", http.MethodPut, "/v1/cluster/members/{node}", true},
		tag:       "cluster",
		request:   new(AddMemberRequest),
		result:    MemberChange{},
	},
	// Promote a node to voter now.
	{
		Operation: Operation{OpPromoteMember, "members.promote", http.MethodPost, "/v1/cluster/members/{node}/promote", true},
		tag:       "cluster",
		request:   new(PromoteMemberRequest),
		result:    MemberChange{},
	},
	// Demote a node to non-voter. It continues to serve requests.
	{
		Operation: Operation{OpDemoteMember, "members.demote", http.MethodPost, "/v1/cluster/members/{node}/demote", true},
		tag:       "cluster",
		request:   new(DemoteMemberRequest),
		result:    MemberChange{},
	},
	// Give load balancers notice of a node's restart.
	//
	// The node fails `/readyz` until it restarts, for at most two minutes, and continues to serve. The
	// response follows when load balancers have had five seconds and the node's calls have ended. The only
	// member of a cluster remains ready.
	{
		Operation: Operation{OpDrainMember, "members.drain", http.MethodPost, "/v1/cluster/members/{node}/drain", true},
		tag:       "cluster",
		request:   new(DrainMemberRequest),
		result:    MemberChange{},
	},
	// Remove a node permanently.
	//
	// The request is rejected if the remaining voters could not form a quorum. A running node is drained
	// first, within the timeout of the request. Without `revoke`, a node that has the files of stdio servers is
	// not removed; `members.decommission` moves them first.
	{
		Operation: Operation{OpRemoveMember, "members.remove", http.MethodDelete, "/v1/cluster/members/{node}", true},
		tag:       "cluster",
		request:   new(RemoveMemberRequest),
		result:    MemberChange{},
	},
	// Move a node's homes to the other members, drain the node, and remove it permanently.
	//
	// The request requires the permission `members.remove`. It is rejected before anything moves if the remaining
	// voters could not form a quorum, or if the node has files that the cluster cannot move. If it fails or is
	// canceled, the node remains a member, and the request can be repeated.
	{
		Operation: Operation{OpDecommissionMember, "members.decommission", http.MethodPost, "/v1/cluster/members/{node}/decommission", true},
		tag:       "cluster",
		request:   DecommissionSpec{},
		result:    Decommission{},
		traits:    optionalBody | longRunning | ownMethod,
	},
	// Show the leader as known to the responding node.
	//
	// `node` is empty if no leader is known.
	{
		Operation: Operation{OpLeader, "leader.show", http.MethodGet, "/v1/cluster/leader", false},
		tag:       "cluster",
		request:   new(LeaderRequest),
		result:    Leader{},
	},
	// Transfer leadership.
	{
		Operation: Operation{OpTransferLeader, "leader.transfer", http.MethodPost, "/v1/cluster/leader", true},
		tag:       "cluster",
		request:   new(TransferLeaderRequest),
		result:    Leader{},
		traits:    optionalBody,
	},
	// Bootstrap a single-node cluster on the responding node, for other nodes to join.
	//
	// Use this on a node that is waiting because it was not configured to bootstrap a cluster. The request
	// fails with 409 if the node belongs to a cluster, finds a cluster at its join addresses, or expects
	// other nodes. The response is sent when the node is the leader.
	{
		Operation: Operation{OpInitCluster, "cluster.init", http.MethodPost, "/v1/cluster/init", true},
		tag:       "cluster",
		request:   new(InitClusterRequest),
		result:    Cluster{},
		traits:    ownMethod,
	},
	// Show the responding node's status and its view of the cluster.
	{
		Operation: Operation{OpStatus, "status", http.MethodGet, "/v1/status", false},
		tag:       "node",
		request:   new(StatusRequest),
		result:    Status{},
	},
	// Show the hash of the responding node's replicated state.
	//
	// All nodes have the same digest at the same index and timeline.
	{
		Operation: Operation{OpDigest, "digest", http.MethodGet, "/v1/digest", false},
		tag:       "node",
		request:   new(DigestRequest),
		result:    Digest{},
	},
	// Show the supervision tree of the responding node.
	{
		Operation: Operation{OpWorkers, "workers", http.MethodGet, "/v1/workers", false},
		tag:       "node",
		request:   new(WorkersRequest),
		result:    Worker{},
	},
	// Create an API token, or replace the secret of the token whose revision matches If-Match.
	//
	// Idempotency-Key is not accepted, because the secret cannot be returned twice. If the response is
	// lost, revoke the token and create a new token.
	//
	// The token is valid on every node. Only this response includes its secret.
	{
		Operation: Operation{OpCreateToken, "tokens.create", http.MethodPost, "/v1/tokens", true},
		tag:       "tokens",
		request:   new(CreateTokenRequest),
		result:    CreatedToken{},
		traits:    conditional | creates,
	},
	// List the API tokens, sorted by name, without their secrets.
	{
		Operation: Operation{OpTokens, "tokens.list", http.MethodGet, "/v1/tokens", false},
		tag:       "tokens",
		request:   new(TokensRequest),
		result:    Page[Token]{},
	},
	// Show an API token without its secret.
	{
		Operation: Operation{OpToken, "tokens.show", http.MethodGet, "/v1/tokens/{name}", false},
		tag:       "tokens",
		request:   new(TokenRequest),
		result:    Token{},
	},
	// Revoke an API token. Each node rejects the token as soon as it applies the change.
	{
		Operation: Operation{OpRevokeToken, "tokens.revoke", http.MethodDelete, "/v1/tokens/{name}", true},
		tag:       "tokens",
		request:   new(RevokeTokenRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Rotate the cluster's keys now.
	//
	// The new key takes effect after a minute. The old key remains valid for verification and decryption
	// for 7 more days. API tokens stay valid. Nodes that encrypt their disks create new data keys
	// immediately. The request fails with a conflict if a rotation is in progress, unless it sets revoke.
	{
		Operation: Operation{OpRotateKeys, "keys.rotate", http.MethodPost, "/v1/keys/rotate", true},
		tag:       "tokens",
		request:   new(RotateKeysRequest),
		result:    Receipt{},
	},
	// Replace the roles of an API token without changing its secret.
	{
		Operation: Operation{OpPutTokenRoles, "tokens.put_roles", http.MethodPut, "/v1/tokens/{name}/roles", true},
		tag:       "tokens",
		request:   new(PutTokenRolesRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Create a credential, or replace the credential whose revision matches If-Match.
	//
	// The secret is sealed with the cluster's keys before it is written anywhere. Idempotency-Key is not
	// accepted, because the request contains a secret.
	{
		Operation: Operation{OpPutCredential, "credentials.put", http.MethodPut, "/v1/credentials/{name}", true},
		tag:       "credentials",
		request:   new(PutCredentialRequest),
		result:    Receipt{},
		traits:    conditional,
	},
	// List the upstream credentials, sorted by name, without their secrets.
	{
		Operation: Operation{OpCredentials, "credentials.list", http.MethodGet, "/v1/credentials", false},
		tag:       "credentials",
		request:   new(CredentialsRequest),
		result:    Page[Credential]{},
	},
	// Show a credential without its secret.
	{
		Operation: Operation{OpCredential, "credentials.show", http.MethodGet, "/v1/credentials/{name}", false},
		tag:       "credentials",
		request:   new(CredentialRequest),
		result:    Credential{},
	},
	// Remove a credential. Fails with a conflict if an upstream uses it.
	{
		Operation: Operation{OpRemoveCredential, "credentials.remove", http.MethodDelete, "/v1/credentials/{name}", true},
		tag:       "credentials",
		request:   new(RemoveCredentialRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Show the stderr output of a stdio server's processes on all nodes.
	//
	// A node retains 256 KiB of output for each process while it owns the process, and for the latest
	// process that was unusable or exited unexpectedly. Control characters are escaped. Nodes that do not
	// respond within 3 s are listed in `missing`.
	{
		Operation: Operation{OpUpstreamLog, "upstreams.logs", http.MethodGet, "/v1/upstreams/{alias}/logs", false},
		tag:       "upstreams",
		request:   new(UpstreamLogRequest),
		result:    UpstreamLog{},
	},
	// Show the responding node's pools, one for each upstream that it has used.
	{
		Operation: Operation{OpPools, "pools.list", http.MethodGet, "/v1/pools", false},
		tag:       "upstreams",
		request:   new(PoolsRequest),
		result:    Pools{},
	},
	// Create a virtual server, or replace the virtual server whose revision matches If-Match.
	//
	// Clients connect at `/servers/{name}/mcp`, so a virtual server cannot share its name with an
	// upstream. Items are accepted even if their upstream does not exist or does not list them. They are
	// reported in `left` until they appear.
	{
		Operation: Operation{OpPutVirtual, "virtuals.put", http.MethodPut, "/v1/virtuals/{name}", true},
		tag:       "virtual servers",
		request:   new(PutVirtualRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// List the virtual servers, sorted by name.
	{
		Operation: Operation{OpVirtuals, "virtuals.list", http.MethodGet, "/v1/virtuals", false},
		tag:       "virtual servers",
		request:   new(VirtualsRequest),
		result:    Page[Virtual]{},
	},
	// Show a virtual server, including the items that clients see and the items that are omitted.
	{
		Operation: Operation{OpVirtual, "virtuals.show", http.MethodGet, "/v1/virtuals/{name}", false},
		tag:       "virtual servers",
		request:   new(VirtualRequest),
		result:    Virtual{},
	},
	// Remove a virtual server. Its upstreams are not affected.
	{
		Operation: Operation{OpRemoveVirtual, "virtuals.remove", http.MethodDelete, "/v1/virtuals/{name}", true},
		tag:       "virtual servers",
		request:   new(RemoveVirtualRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// List the tools of all upstreams, including hidden tools, sorted by name.
	{
		Operation: Operation{OpTools, "tools.list", http.MethodGet, "/v1/tools", false},
		tag:       "tools",
		request:   new(ToolsRequest),
		result:    Page[Tool]{},
	},
	// Hide tools from all clients, or unhide them.
	//
	// A hidden tool cannot be listed or called at any endpoint. If several requests match a tool, the
	// latest request wins.
	//
	// The change takes effect on every node within a second.
	{
		Operation: Operation{OpHideTools, "tools.hide", http.MethodPost, "/v1/tools/hidden", true},
		tag:       "tools",
		request:   new(HideToolsRequest),
		result:    HiddenTools{},
		traits:    idempotent,
	},
	// Fix arguments or hints of an upstream's tools, or remove such an override.
	//
	// The override replaces the upstream's override for the same pattern. Only a full administrator can
	// use this operation.
	//
	// The change takes effect on every node within a second.
	{
		Operation: Operation{OpOverrideTools, "tools.override", http.MethodPost, "/v1/tools/overrides", true},
		tag:       "tools",
		request:   new(OverrideToolsRequest),
		result:    OverriddenTools{},
		traits:    conditional,
	},
	// Show the access rules that the caller is allowed to see.
	//
	// The rules are paginated. If they change between pages, the next request fails with
	// `precondition_failed`. In that case, start again from the first page.
	{
		Operation: Operation{OpAccess, "access.show", http.MethodGet, "/v1/access", false},
		tag:       "access",
		request:   new(AccessRequest),
		result:    Access{},
		traits:    ownMethod,
	},
	// Change any number of access rules atomically.
	//
	// Only callers with the `admin` role can create or change roles. Other callers can grant the roles
	// that they hold, on the resources for which they hold them, and the roles on which they have
	// `roles.grant`.
	//
	// If-Match is compared with the revision of the whole rule set. Without it, the change is applied
	// regardless of concurrent changes. The responding node uses the new rules by the time it responds,
	// and the other nodes do so within a second.
	{
		Operation: Operation{OpChangeAccess, "access.change", http.MethodPost, "/v1/access", true},
		tag:       "access",
		request:   new(ChangeAccessRequest),
		result:    ChangedAccess{},
		traits:    conditional | idempotent,
	},
	// Explain whether a principal is allowed to do something, why, and how to get access.
	//
	// Any caller with access to this API can query their own permissions.
	{
		Operation: Operation{OpExplain, "access.explain", http.MethodPost, "/v1/access/explain", false},
		tag:       "access",
		request:   new(ExplainRequest),
		result:    Explanation{},
	},
	// List the grant subjects and API tokens that have a permission.
	{
		Operation: Operation{OpWho, "access.who", http.MethodGet, "/v1/access/who", false},
		tag:       "access",
		request:   new(WhoRequest),
		result:    Page[Holder]{},
	},
	// Show the caller's authenticated identity. MCP-only API tokens can also use this operation.
	{
		Operation: Operation{OpWhoAmI, "access.whoami", http.MethodGet, "/v1/access/whoami", false},
		tag:       "access",
		request:   new(WhoAmIRequest),
		result:    Identity{},
	},
	// List every subject that has a role or was denied a request, sorted by subject.
	{
		Operation: Operation{OpReview, "access.review", http.MethodGet, "/v1/access/review", false},
		tag:       "access",
		request:   new(ReviewRequest),
		result:    Review{},
	},
	// List the tool, prompt, resource and template definitions that need review.
	//
	// Lists definitions that are new, were rejected, or have changed since approval. A changed definition
	// includes its old and new text. The first listing of an upstream counts as approved, unless its `pin`
	// is `everything`.
	{
		Operation: Operation{OpDefinitions, "definitions.list", http.MethodGet, "/v1/upstreams/{alias}/review", false},
		tag:       "upstreams",
		request:   new(DefinitionsRequest),
		result:    Page[Definition]{},
	},
	// Approve and reject definitions.
	//
	// Definitions are identified by hash. If a hash is no longer listed because the upstream changed the
	// definition again, the request fails with `precondition_failed` and nothing changes. Rejected
	// definitions are withheld from clients regardless of `pin`.
	//
	// The change takes effect on every node within a second.
	{
		Operation: Operation{OpJudge, "definitions.judge", http.MethodPost, "/v1/upstreams/{alias}/review", true},
		tag:       "upstreams",
		request:   new(JudgeRequest),
		result:    Receipt{},
	},
	// Create a rate limit, or replace the rate limit whose revision matches If-Match.
	//
	// A rate limit caps the calls of MCP clients across all nodes. A call counts against every matching
	// limit. If any limit rejects the call, or access control denies it, the call counts against none. A
	// change takes effect on every node within a second.
	{
		Operation: Operation{OpPutLimit, "limits.put", http.MethodPut, "/v1/limits/{name}", true},
		tag:       "limits",
		request:   new(PutLimitRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// List the rate limits, sorted by name.
	{
		Operation: Operation{OpLimits, "limits.list", http.MethodGet, "/v1/limits", false},
		tag:       "limits",
		request:   new(LimitsRequest),
		result:    Page[Limit]{},
	},
	// Show a rate limit, with warnings about likely misconfiguration.
	{
		Operation: Operation{OpLimit, "limits.show", http.MethodGet, "/v1/limits/{name}", false},
		tag:       "limits",
		request:   new(LimitRequest),
		result:    Limit{},
	},
	// Remove a rate limit.
	{
		Operation: Operation{OpRemoveLimit, "limits.remove", http.MethodDelete, "/v1/limits/{name}", true},
		tag:       "limits",
		request:   new(RemoveLimitRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Show the top consumers of a rate limit and their remaining quota.
	//
	// The highest usage comes first. Counters with no recent usage are omitted.
	{
		Operation: Operation{OpLimitUsage, "limits.usage", http.MethodGet, "/v1/limits/{name}/usage", false},
		tag:       "limits",
		request:   new(LimitUsageRequest),
		result:    Page[LimitUse]{},
	},
	// Show the audit settings and the disk usage of the audit log.
	{
		Operation: Operation{OpAuditSettings, "audit.settings", http.MethodGet, "/v1/settings/audit", false},
		tag:       "audit",
		request:   new(AuditSettingsRequest),
		result:    AuditState{},
	},
	// Replace all of the settings.
	{
		Operation: Operation{OpPutAuditSettings, "audit.put_settings", http.MethodPut, "/v1/settings/audit", true},
		tag:       "audit",
		request:   new(PutAuditSettingsRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Show the firewall rules.
	{
		Operation: Operation{OpFirewall, "firewall.show", http.MethodGet, "/v1/firewall", false},
		tag:       "firewall",
		request:   new(FirewallRequest),
		result:    Firewall{},
	},
	// Replace all firewall rules if their revision matches If-Match. Omit If-Match to create the first
	// rules.
	//
	// The first matching rule decides. A change takes effect on all nodes within a second and also applies
	// to open connections. Denied connections are closed, and a request that a trusted proxy forwards for
	// a denied address gets a 403. The rules never apply to the peer port or to loopback.
	//
	// Rules for udp and icmp are rejected unless every node has `firewall.nft_file`, because only the
	// operating system can enforce them. Rules that would block the caller's address are rejected with
	// 409, unless `force` is set.
	{
		Operation: Operation{OpPutFirewall, "firewall.put", http.MethodPut, "/v1/firewall", true},
		tag:       "firewall",
		request:   new(PutFirewallRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Test whether a connection would be allowed, and by which rule. Changes nothing.
	{
		Operation: Operation{OpTestFirewall, "firewall.test", http.MethodPost, "/v1/firewall/test", false},
		tag:       "firewall",
		request:   new(TestFirewallRequest),
		result:    FirewallVerdict{},
	},
	// Show the last hour of metrics from all nodes.
	//
	// The node queries the other nodes and does not need a leader. A node that does not respond is listed
	// with a `problem`.
	{
		Operation: Operation{OpNumbers, "metrics.show", http.MethodGet, "/v1/metrics", false},
		tag:       "node",
		request:   new(NumbersRequest),
		result:    Numbers{},
	},
	// Show the cluster overview that `mcpraft status` displays.
	//
	// The node queries the other nodes and does not need a leader. A node that does not respond is listed
	// as unreachable.
	{
		Operation: Operation{OpClusterStatus, "cluster.status", http.MethodGet, "/v1/cluster/status", false},
		tag:       "cluster",
		request:   new(ClusterStatusRequest),
		result:    ClusterStatus{},
	},
	// Show the latest lines of a node's log.
	//
	// A node retains its latest 2,000 lines since startup, up to 1 MiB. Any node can return the log of
	// another node, even without a leader. To follow a log, repeat the request with `after` set to the
	// `next` of the previous response.
	{
		Operation: Operation{OpLogs, "logs.show", http.MethodGet, "/v1/logs", false},
		tag:       "node",
		request:   new(LogsRequest),
		result:    NodeLog{},
	},
	// Show the caller's identity and permitted operations.
	{
		Operation: Operation{OpMe, "me.show", http.MethodGet, "/v1/me", false},
		tag:       "access",
		request:   new(MeRequest),
		result:    Me{},
	},
	// Show response cache statistics by upstream and level, and the state of each node's cache levels.
	//
	// The node queries the other nodes and does not need a leader. A node that does not respond is listed
	// with a `problem`.
	{
		Operation: Operation{OpCacheStatus, "cache.status", http.MethodGet, "/v1/cache", false},
		tag:       "upstreams",
		request:   new(CacheStatusRequest),
		result:    CacheStatus{},
	},
	// Clear cached results on every node and at every level.
	//
	// Waits up to 2 s for the other nodes. Does not need a leader.
	{
		Operation: Operation{OpClearCache, "cache.clear", http.MethodPost, "/v1/cache/clear", true},
		tag:       "upstreams",
		request:   new(ClearCacheRequest),
		result:    CacheCleared{},
	},
	// List the backups in this node's destination, oldest first.
	{
		Operation: Operation{OpBackups, "backups.list", http.MethodGet, "/v1/backups", false},
		tag:       "backups",
		result:    Page[Backup]{},
		traits:    longRunning,
	},
	// Show a backup.
	{
		Operation: Operation{OpBackup, "backups.show", http.MethodGet, "/v1/backups/{id}", false},
		tag:       "backups",
		result:    Backup{},
		traits:    longRunning,
	},
	// Take a backup on this node that includes every write acknowledged before the request.
	{
		Operation: Operation{OpRunBackup, "backups.run", http.MethodPost, "/v1/backups", true},
		tag:       "backups",
		request:   BackupRunSpec{},
		result:    Backup{},
		traits:    optionalBody | longRunning | reportsProgress,
	},
	// Verify a backup. Damage is reported as an error with the code `integrity`.
	{
		Operation: Operation{OpVerifyBackup, "backups.verify", http.MethodPost, "/v1/backups/{id}/verify", true},
		tag:       "backups",
		request:   BackupCheckSpec{},
		result:    BackupCheck{},
		traits:    optionalBody | longRunning | reportsProgress,
	},
	// Place a hold on a backup, which exempts it from the retention policy.
	{
		Operation: Operation{OpHoldBackup, "backups.hold", http.MethodPut, "/v1/backups/{id}/hold", true},
		tag:       "backups",
		request:   BackupHoldSpec{},
		result:    Backup{},
		traits:    optionalBody | longRunning,
	},
	// Release the hold on a backup.
	{
		Operation: Operation{OpReleaseBackup, "backups.release", http.MethodDelete, "/v1/backups/{id}/hold", true},
		tag:       "backups",
		result:    Backup{},
		traits:    longRunning,
	},
	// Show the data at risk, the restorable ranges and the verification status.
	{
		Operation: Operation{OpBackupStatus, "backups.status", http.MethodGet, "/v1/backup/status", false},
		tag:       "backups",
		result:    BackupStatus{},
		traits:    longRunning,
	},
	// Delete the data that this node's retention policy no longer covers.
	{
		Operation: Operation{OpPruneBackups, "backups.prune", http.MethodPost, "/v1/backup/prune", true},
		tag:       "backups",
		request:   BackupPruneSpec{},
		result:    BackupPruning{},
		traits:    optionalBody | longRunning,
	},
	// Test every operation that a backup destination must support.
	{
		Operation: Operation{OpTestDestination, "backups.test_destination", http.MethodPost, "/v1/backup/test-destination", true},
		tag:       "backups",
		result:    BackupProbe{},
		traits:    longRunning,
	},
	// Show the data at risk and the ranges available for point-in-time recovery.
	{
		Operation: Operation{OpPITR, "pitr.show", http.MethodGet, "/v1/pitr", false},
		tag:       "pitr",
		result:    PITR{},
		traits:    longRunning,
	},
	// List restore points in order.
	{
		Operation: Operation{OpPITRTimeline, "pitr.timeline", http.MethodPost, "/v1/pitr/timeline", false},
		tag:       "pitr",
		request:   PITRTimelineSpec{},
		result:    Page[PITRPoint]{},
		traits:    optionalBody | longRunning,
	},
	// Locate a restore point, and list the steps that restore it.
	//
	// Set exactly one of `time`, `index`, `label` and `latest`. The request changes nothing.
	{
		Operation: Operation{OpPlanRestore, "pitr.plan", http.MethodPost, "/v1/pitr/plan", false},
		tag:       "pitr",
		request:   RestorePointSpec{},
		result:    RestorePoint{},
		traits:    optionalBody | longRunning,
	},
	// List the gaps between restorable ranges.
	{
		Operation: Operation{OpPITRGaps, "pitr.gaps", http.MethodGet, "/v1/pitr/gaps", false},
		tag:       "pitr",
		result:    Page[PITRGap]{},
		traits:    longRunning,
	},
	// Verify the whole log archive. Damage is reported in the result.
	{
		Operation: Operation{OpVerifyPITR, "pitr.verify", http.MethodPost, "/v1/pitr/verify", true},
		tag:       "pitr",
		result:    PITRVerification{},
		traits:    longRunning | reportsProgress,
	},
	// Archive every write acknowledged before the request.
	{
		Operation: Operation{OpFlushPITR, "pitr.flush", http.MethodPost, "/v1/pitr/flush", true},
		tag:       "pitr",
		result:    PITR{},
		traits:    longRunning,
	},
	// List the restore point labels.
	{
		Operation: Operation{OpPITRLabels, "pitr.labels", http.MethodGet, "/v1/pitr/labels", false},
		tag:       "pitr",
		result:    Page[PITRLabel]{},
		traits:    longRunning | takesReadOptions,
	},
	// Label the current point in the log.
	{
		Operation: Operation{OpLabelPITR, "pitr.label", http.MethodPost, "/v1/pitr/labels", true},
		tag:       "pitr",
		request:   PITRLabelSpec{},
		result:    PITRLabel{},
		traits:    optionalBody | longRunning,
	},
	// Remove a label. The restore point is not removed.
	{
		Operation: Operation{OpRemovePITRLabel, "pitr.unlabel", http.MethodDelete, "/v1/pitr/labels/{name}", true},
		tag:       "pitr",
		result:    PITRLabel{},
		traits:    longRunning,
	},
	// Download the replicated state as a snapshot file.
	//
	// Any node can send a snapshot. By default the snapshot is linearizable: it includes every write
	// acknowledged before the request. With `consistency=any`, the node sends its local state and does not
	// need a leader.
	//
	// A node with `encryption.mode: encrypt` encrypts the file for the keys of its backups, and responds with
	// 412 if none of them works. Other nodes send an unencrypted file. Its format is specified in
	// docs/format/snapshot-file.md. The download has no time limit, but the client can pause for at most
	// 30 seconds. After a failure, the node closes the connection and the partial file fails verification.
	// A node serves two downloads at a time and responds to further requests with 503.
	{
		Operation: Operation{OpSnapshot, "snapshot", http.MethodGet, "/v1/snapshot", false},
		tag:       "node",
		request:   new(SnapshotRequest),
		media:     "application/vnd.mcpraft.snapshot",
	},
	// Upgrade the connection to mcpraft-stream/1.
	//
	// Runs the operations listed in docs/format/stream.md over one connection.
	{
		Operation: Operation{OpStream, "stream", http.MethodGet, "/v1/stream", false},
		tag:       "node",
		traits:    upgrades,
	},
	// Show the delivery progress and errors of each audit sink.
	{
		Operation: Operation{OpAuditSinks, "audit.sinks", http.MethodGet, "/v1/audit/sinks", false},
		tag:       "audit",
		result:    []AuditSink{},
		traits:    longRunning,
	},
	// Get metrics in the Prometheus text format.
	{
		Operation: Operation{OpMetrics, "metrics", http.MethodGet, "/metrics", false},
		tag:       "node",
		media:     "text/plain",
	},
	// List audit events from all nodes, latest first.
	//
	// The node queries the other nodes. If a node is unavailable, its events are read from a copy, and
	// `missing` lists the events that no node could provide. A search stops after a few seconds and
	// reports how far it got, so a page can have fewer events than requested, or none, and still have a
	// `next`.
	{
		Operation: Operation{OpAudit, "audit.read", http.MethodGet, "/v1/audit", false},
		tag:       "audit",
		request:   new(AuditRequest),
		result:    AuditPage{},
	},
	// Show an audit event.
	{
		Operation: Operation{OpAuditRow, "audit.row", http.MethodGet, "/v1/audit/rows/{id}", false},
		tag:       "audit",
		request:   new(AuditRowRequest),
		result:    AuditRow{},
	},
	// Undo the configuration change that an event belongs to, atomically, or return the plan for doing so.
	//
	// Needs the permission `audit.row`. Each step is authorized like the equivalent operation. The
	// response is a conflict if an object has changed again, belongs to files, or needs a value that the
	// audit log lacks. A change is reverted only once, so the request takes no Idempotency-Key.
	{
		Operation: Operation{OpRevert, "audit.revert", http.MethodPost, "/v1/audit/rows/{id}/revert", true},
		tag:       "audit",
		request:   new(RevertRequest),
		result:    Plan{},
	},
	// Verify the audit chains and copies on all nodes against the cluster's records.
	{
		Operation: Operation{OpVerifyAudit, "audit.verify", http.MethodPost, "/v1/audit/verify", false},
		tag:       "audit",
		request:   new(VerifyAuditSpec),
		result:    AuditVerification{},
		traits:    optionalBody | longRunning,
	},
	// Erase a user's past activity from the audit log.
	//
	// The hashes of the events remain, so the log can still be verified. Configuration change events are
	// erased before the response is sent. Each node erases its other events shortly afterward, and an
	// unavailable node does so when it returns. Events already delivered to sinks are not erased. Neither
	// are events that other users caused and that name this user. The request fails while the user has files at a stdio server.
	{
		Operation: Operation{OpEraseAudit, "audit.erase", http.MethodPost, "/v1/audit/erase", true},
		tag:       "audit",
		request:   new(EraseAuditSpec),
		result:    ErasedAudit{},
		traits:    longRunning,
	},
	// Compute the hash that represents a value in events with hashed arguments.
	{
		Operation: Operation{OpHashAudit, "audit.hash", http.MethodPost, "/v1/audit/hash", false},
		tag:       "audit",
		request:   new(HashAuditSpec),
		result:    HashedValue{},
		traits:    longRunning,
	},
	// Record that the blocks now missing from the audit log are permanently lost.
	//
	// Every member must respond.
	{
		Operation: Operation{OpAcknowledgeAudit, "audit.acknowledge", http.MethodPost, "/v1/audit/acknowledge", true},
		tag:       "audit",
		request:   new(AcknowledgeAuditSpec),
		result:    AcknowledgedAudit{},
		traits:    longRunning,
	},
	// Get diagnostic data from a node.
	//
	// The data contains no secrets. Any node can return the data of another node, even without a leader.
	// `mcpraft debug` collects all parts into one file.
	//
	// | Part | Content | | --- | --- | | `goroutines`, `stacks` | Goroutine stacks: aggregated with
	// counts, or individually with wait times | | `heap`, `cpu` | Memory and CPU profiles for `go tool
	// pprof` | | `metrics` | The output of `/metrics` | | `config` | The effective configuration, with the
	// source of each value | | `workers`, `pools` | The supervision tree and the upstream pools | |
	// `process` | Versions, and the system resources available to the process |
	{
		Operation: Operation{OpDebug, "debug.show", http.MethodGet, "/v1/debug/{part}", false},
		tag:       "node",
		request:   new(DebugRequest),
		media:     "text/plain application/json application/octet-stream",
	},
	// List the keys of the cluster and of every node, without their secrets.
	{
		Operation: Operation{OpKeys, "keys.show", http.MethodGet, "/v1/keys", false},
		tag:       "tokens",
		result:    Keys{},
		traits:    longRunning,
	},
	// Test every root key on every node, then list the keys.
	{
		Operation: Operation{OpTestKeys, "keys.test", http.MethodPost, "/v1/keys/test", false},
		tag:       "tokens",
		result:    Keys{},
		traits:    longRunning,
	},
	// List the keys that decrypt the key ring, each disk, each backup and samples of the log archive.
	{
		Operation: Operation{OpSealedHeads, "keys.sealed", http.MethodGet, "/v1/keys/sealed", false},
		tag:       "tokens",
		result:    []Sealed{},
		traits:    longRunning,
	},
	// Record that a recovery kit was verified to decrypt the cluster's data.
	{
		Operation: Operation{OpNoteKit, "keys.note_kit", http.MethodPost, "/v1/keys/kit", true},
		tag:       "tokens",
		request:   new(KitSpec),
		result:    KitSpec{},
		traits:    longRunning,
	},
	// Replace the processes and connections of an upstream on every node, and list it again.
	//
	// Responds when the request is committed, before the restart finishes.
	{
		Operation: Operation{OpRestartUpstream, "upstreams.restart", http.MethodPost, "/v1/upstreams/{alias}/restart", true},
		tag:       "upstreams",
		request:   new(RestartUpstreamRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// List the tools, prompts and resources of an upstream again.
	//
	// Waits up to 8 s for the listing. After a timeout, the listing continues.
	//
	// If the listing failed, `error` has the reason.
	{
		Operation: Operation{OpRefreshUpstream, "upstreams.refresh", http.MethodPost, "/v1/upstreams/{alias}/refresh", true},
		tag:       "upstreams",
		request:   new(RefreshUpstreamRequest),
		result:    Catalogue{},
	},
	// List the files of a stdio upstream, and their nodes. The last page ends with the unused copies.
	{
		Operation: Operation{OpFiles, "upstreams.files", http.MethodGet, "/v1/upstreams/{alias}/files", false}, // not "list", so that *.list reveals no names
		tag:       "upstreams",
		request:   new(FilesRequest),
		result:    Page[Files]{},
	},
	// Move, restore or discard the files of stdio upstreams.
	//
	// The request requires the permission `upstreams.move_files`. A home that fails does not stop the others, so
	// check `failed` in the result. A request that has failed or was canceled can be repeated.
	{
		Operation: Operation{OpChangeFiles, "upstreams.change_files", http.MethodPost, "/v1/files", true},
		tag:       "upstreams",
		request:   FilesChangeSpec{},
		result:    FilesChange{},
		traits:    longRunning | ownMethod,
	},
	// Move or discard the files of one upstream.
	//
	// If the request fails midway, repeat it. It reports no progress, so use `upstreams.change_files` for many or
	// large homes.
	{
		Operation: Operation{OpMoveFiles, "upstreams.move_files", http.MethodPost, "/v1/upstreams/{alias}/files", true},
		tag:       "upstreams",
		request:   new(MoveFilesRequest),
		result:    MovedFiles{},
	},
	// Test the connection to an upstream without saving it.
	//
	// The responding node connects, counts the tools and ends its session, within 15 s. A node runs up to
	// 8 tests at a time. The request requires the permission `upstreams.put`, and is checked like that
	// operation. It fails with `unsupported` for a stdio server, and for a credential that needs a
	// connected account.
	//
	// A failure of the upstream is a result, and not an error.
	{
		Operation: Operation{OpTestUpstream, "upstreams.test", http.MethodPost, "/v1/upstreams/{alias}/test", true}, // saves nothing, but sends credentials
		tag:       "upstreams",
		request:   new(TestUpstreamRequest),
		result:    UpstreamTestResult{},
	},
	// Convert an OpenAPI description to the operations of a REST upstream.
	//
	// Stores nothing, and requires the permission `upstreams.put` for at least one upstream. A node
	// converts one description at a time, in a child process with 512 MiB of memory and 20 s. References
	// to other files and URLs are not followed.
	{
		Operation: Operation{OpConvertOpenAPI, "upstreams.convert", http.MethodPost, "/v1/openapi", false},
		tag:       "upstreams",
		request:   new(ConvertOpenAPIRequest),
		result:    Conversion{},
	},
	// Replace the secret of an API token and retain its settings.
	//
	// The caller generates and stores the secret first, so that a lost response cannot lock the caller
	// out.
	{
		Operation: Operation{OpRotateToken, "tokens.rotate", http.MethodPost, "/v1/tokens/{name}/rotate", true},
		tag:       "tokens",
		request:   new(RotateTokenRequest),
		result:    Token{},
		traits:    conditional,
	},
	// Make the bootstrap token the only creator of an API token, which retains its secret.
	//
	// Only the bootstrap token is allowed to do this. A disabled token cannot be adopted.
	{
		Operation: Operation{OpAdoptToken, "tokens.adopt", http.MethodPost, "/v1/tokens/{name}/adopt", true},
		tag:       "tokens",
		request:   new(AdoptTokenRequest),
		result:    Receipt{},
		traits:    conditional | idempotent,
	},
	// Start the caller's login at an upstream.
	//
	// Any user who is allowed to use the upstream can connect an account, also with a token that is only
	// for MCP. A shared account, and `catalog`, require `credentials.put` on the upstream's credential.
	// The same applies to `connections.connect` and `connections.logout`.
	{
		Operation: Operation{OpBeginLogin, "connections.login", http.MethodPost, "/v1/upstreams/{alias}/login", true},
		tag:       "connections",
		request:   new(BeginLoginRequest),
		result:    LoginAttempt{},
	},
	// Finish the caller's login, or store the caller's API key.
	{
		Operation: Operation{OpConnect, "connections.connect", http.MethodPost, "/v1/upstreams/{alias}/connection", true},
		tag:       "connections",
		request:   new(ConnectRequest),
		result:    Connection{},
	},
	// Remove the caller's connection, and ask the provider to revoke its tokens.
	//
	// `removed` is 0 if there was no connection.
	{
		Operation: Operation{OpLogout, "connections.logout", http.MethodDelete, "/v1/upstreams/{alias}/connection", true},
		tag:       "connections",
		request:   new(LogoutRequest),
		result:    RemovedConnections{},
	},
	// List the connected accounts, sorted by upstream and user, without their tokens.
	{
		Operation: Operation{OpConnections, "connections.list", http.MethodGet, "/v1/connections", false},
		tag:       "connections",
		request:   new(ConnectionsRequest),
		result:    Page[Connection]{},
	},
	// Remove the connection of one user, or up to 1,000 connections of an upstream.
	{
		Operation: Operation{OpRemoveConnections, "connections.remove", http.MethodDelete, "/v1/upstreams/{alias}/connections", true},
		tag:       "connections",
		request:   new(RemoveConnectionsRequest),
		result:    RemovedConnections{},
	},
	// List the valid sign-ins of MCP clients and CLIs, sorted by ID, without their tokens.
	{
		Operation: Operation{OpSignIns, "signins.list", http.MethodGet, "/v1/sign-ins", false},
		tag:       "sign-ins",
		request:   new(SignInsRequest),
		result:    Page[SignIn]{},
	},
	// End one sign-in of a user, or all of them.
	{
		Operation: Operation{OpSignOut, "signins.end", http.MethodDelete, "/v1/sign-ins", true},
		tag:       "sign-ins",
		request:   new(SignOutRequest),
		result:    SignedOut{},
	},
	// Show what a change would destroy or weaken, or why it would be rejected.
	//
	// The node changes nothing, runs no trial and contacts no server. The request needs the same
	// permissions as the change.
	{
		Operation: Operation{OpPreview, "config.preview", http.MethodPost, "/v1/preview", false},
		tag:       "configuration",
		request:   new(PreviewRequest),
		result:    Preview{},
		traits:    ownMethod,
	},
	// Make the configuration match documents, atomically, or return the plan for doing so.
	//
	// Needs no permission of its own. Each change is authorized like the equivalent operation. The body
	// can have up to 8 MiB. An apply is idempotent, so it takes no Idempotency-Key.
	{
		Operation: Operation{OpApply, "config.apply", http.MethodPost, "/v1/apply", true},
		tag:       "configuration",
		request:   new(ApplyRequest),
		result:    Plan{},
	},
	// Return the configuration that the caller is allowed to see, without secrets.
	//
	// The documents are as of one log index.
	{
		Operation: Operation{OpExport, "config.export", http.MethodGet, "/v1/export", false},
		tag:       "configuration",
		request:   new(ExportRequest),
		result:    Export{},
	},
	// List the owned objects that the caller is allowed to see, with their drift.
	//
	// The objects are sorted by kind and name.
	{
		Operation: Operation{OpOwners, "config.owners", http.MethodGet, "/v1/owners", false},
		tag:       "configuration",
		request:   new(OwnersRequest),
		result:    Owners{},
	},
	// List the kinds of configuration documents, with their schemas.
	//
	// Every user of the admin API can call this operation. It does not require a leader.
	//
	// The kinds are in the order in which an apply writes them.
	{
		Operation: Operation{OpKinds, "kinds.list", http.MethodGet, "/v1/kinds", false},
		tag:       "configuration",
		request:   new(KindsRequest),
		result:    Page[KindInfo]{},
	},
	// Show what the guardrails would do with a sample call.
	//
	// The test calls the webhooks and AuthZEN endpoints in scope. It sends nothing to the upstream, and
	// stores no taint or approval. The body can have up to 8 MiB.
	{
		Operation: Operation{OpTestGuardrails, "guardrails.test", http.MethodPost, "/v1/guardrail/test", false},
		tag:       "guardrails",
		request:   new(GuardrailTestRequest),
		result:    GuardrailTest{},
	},
	// Show the counters of the guardrails, summed over all nodes.
	{
		Operation: Operation{OpGuardrailStatus, "guardrails.status", http.MethodGet, "/v1/guardrail/status", false},
		tag:       "guardrails",
		request:   new(GuardrailStatusRequest),
		result:    GuardrailStatus{},
	},
	// List the callers that have taints.
	{
		Operation: Operation{OpTaints, "taints.list", http.MethodGet, "/v1/taints", false},
		tag:       "guardrails",
		request:   new(TaintsRequest),
		result:    Page[TaintedCaller]{},
	},
	// Remove taints from all clients of a user.
	{
		Operation: Operation{OpRemoveTaints, "taints.remove", http.MethodDelete, "/v1/taints", true},
		tag:       "guardrails",
		request:   new(RemoveTaintsRequest),
		result:    RemovedTaints{},
	},
	// List approvals without their arguments, oldest first.
	{
		Operation: Operation{OpApprovals, "approvals.list", http.MethodGet, "/v1/approvals", false},
		tag:       "guardrails",
		request:   new(ApprovalsRequest),
		result:    Page[Approval]{},
	},
	// Show one approval with its arguments.
	{
		Operation: Operation{OpApproval, "approvals.get", http.MethodGet, "/v1/approvals/{id}", false}, // not "show", so that *.show reveals no arguments
		tag:       "guardrails",
		request:   new(ApprovalRequest),
		result:    Approval{},
	},
	// Allow or deny a call.
	//
	// The permission applies to the tool. A signed-in user needs no permission to read and decide their
	// own call if its guardrail has `by: self`. Otherwise, requesters cannot allow their calls.
	{
		Operation: Operation{OpDecideApproval, "approvals.decide", http.MethodPost, "/v1/approvals/{id}/decision", true},
		tag:       "guardrails",
		request:   new(DecideApprovalRequest),
		result:    Approval{},
	},
	// List the tasks of the tools on which the caller has the permission, oldest first.
	{
		Operation: Operation{OpTasks, "tasks.list", http.MethodGet, "/v1/tasks", false},
		tag:       "tasks",
		request:   new(TasksRequest),
		result:    Page[Task]{},
	},
	// Show a task without its arguments and its result.
	{
		Operation: Operation{OpTask, "tasks.get", http.MethodGet, "/v1/tasks/{id}", false},
		tag:       "tasks",
		request:   new(TaskRequest),
		result:    Task{},
	},
	// Cancel an active task. A task that has ended is a conflict.
	{
		Operation: Operation{OpCancelTask, "tasks.cancel", http.MethodDelete, "/v1/tasks/{id}", true},
		tag:       "tasks",
		request:   new(CancelTaskRequest),
		result:    Receipt{},
		traits:    idempotent,
	},
	// List or search the users who have authenticated, sorted by name.
	{
		Operation: Operation{OpUsers, "users.read", http.MethodGet, "/v1/users", false}, // not "list", so that *.list reveals no names
		tag:       "users",
		request:   new(UsersRequest),
		result:    Page[User]{},
	},
	// Show what a user holds. It requires the permission `users.read`.
	{
		Operation: Operation{OpUser, "users.get", http.MethodGet, "/v1/users/profile", false},
		tag:       "users",
		request:   new(UserRequest),
		result:    UserProfile{},
	},
	// Search the people and groups that a rule can name. It requires the permission `users.read`.
	{
		Operation: Operation{OpSubjects, "users.search", http.MethodGet, "/v1/users/search", false},
		tag:       "users",
		request:   new(SubjectsRequest),
		result:    Subjects{},
	},
	// Block a user, end all of the user's credentials, and remove what the user holds.
	//
	// If `unfinished` is not empty, the user has no access. Repeat the request to resume the cleanup.
	{
		Operation: Operation{OpOffboard, "users.offboard", http.MethodPost, "/v1/users/offboard", true},
		tag:       "users",
		request:   new(OffboardRequest),
		result:    Offboarded{},
	},
	// Take an email address from its owner. Only a full administrator is allowed to do this.
	{
		Operation: Operation{OpReleaseAddress, "users.release", http.MethodPost, "/v1/users/release", true},
		tag:       "users",
		request:   new(ReleaseAddressRequest),
		result:    ReleasedAddress{},
	},
	// Remove all of a user's connections. It requires `connections.remove` on all upstreams.
	{
		Operation: Operation{OpDisconnectUser, "connections.remove_user", http.MethodDelete, "/v1/connections", true},
		tag:       "connections",
		request:   new(DisconnectUserRequest),
		result:    RemovedConnections{},
	},
	// Report totals of calls. Users, groups and clients also require `users.read`.
	{
		Operation: Operation{OpUsageReport, "usage.read", http.MethodGet, "/v1/usage", false},
		tag:       "usage",
		request:   new(UsageRequest),
		result:    UsageReport{},
	},
	// List the objects without a recent use. Requires `usage.read`.
	{
		Operation: Operation{OpUnused, "usage.unused", http.MethodGet, "/v1/usage/unused", false},
		tag:       "usage",
		request:   new(UnusedRequest),
		result:    UnusedReport{},
	},
	// Make nodes read their configuration files again.
	//
	// Succeeds even if some nodes fail. Waits up to 3 s for each node, and needs no leader.
	{
		Operation: Operation{OpReloadConfig, "nodes.reload", http.MethodPost, "/v1/config/reload", true}, // not "config", which roles for apply can have
		tag:       "node",
		request:   new(ReloadConfigRequest),
		result:    ConfigReload{},
	},
	// Compare the settings with which the members are running.
	//
	// Secrets are redacted.
	{
		Operation: Operation{OpConfigDiff, "nodes.diff", http.MethodGet, "/v1/config/diff", false},
		tag:       "node",
		request:   new(ConfigDiffRequest),
		result:    ConfigDiff{},
	},
	// Search registries for servers.
	//
	// Takes up to 25 s. A failing source causes a warning, unless all sources fail.
	{
		Operation: Operation{OpSearch, "sources.search", http.MethodPost, "/v1/search", false},
		tag:       "upstreams",
		request:   new(SearchRequest),
		result:    SearchResults{},
	},
	// Read one entry from a source.
	//
	// Requires `sources.search`. A deleted entry is not found.
	{
		Operation: Operation{OpSourceEntry, "sources.entry", http.MethodPost, "/v1/search/entry", false},
		tag:       "upstreams",
		request:   new(SourceEntryRequest),
		result:    SourceEntry{},
	},
	// Convert an entry or a line to a URL or a package, and save nothing.
	//
	// Requires `sources.search`, except to convert `words` or `variables`. The plan is omitted after a tie,
	// or if no variant is usable.
	{
		Operation: Operation{OpPlanEntry, "sources.plan", http.MethodPost, "/v1/search/plan", false},
		tag:       "upstreams",
		request:   "server/admin/internal/upstreams.planEntryRequest",
		result:    "server/admin/internal/upstreams.entryPlan",
		traits:    serverOnly,
	},
	// List the upstreams that have an origin, with their last checks.
	//
	// Requires `upstreams.list`, and contacts no source.
	{
		Operation: Operation{OpUpdates, "updates.list", http.MethodGet, "/v1/updates", false},
		tag:       "upstreams",
		request:   new(UpdatesRequest),
		result:    Page[Update]{},
	},
	// Check the origins of upstreams now.
	//
	// Covers the upstreams on which the caller has `upstreams.refresh`, and takes up to 25 s.
	{
		Operation: Operation{OpCheckUpdates, "updates.check", http.MethodPost, "/v1/updates/check", true},
		tag:       "upstreams",
		request:   new(CheckUpdatesRequest),
		result:    CheckedUpdates{},
	},
}
