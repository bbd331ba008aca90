package kinds

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

// A fieldInfo annotates one property of a spec. The console generates its forms from these.
type fieldInfo struct {
	title     string // the form label
	help      string // one sentence that states the default, or what an empty value means
	enum      string // the valid values, separated by spaces; for a list, those of its items
	def       any    // the default, if it is fixed
	readOnly  bool   // requests ignore the field
	writeOnly bool   // the value can be a secret
}

const (
	helpSubjects  = "Users, groups or clients, such as user:corp#alice or group:corp#sales; empty matches everyone."
	helpResources = "Patterns such as server/crm or tool/crm/search_*; empty matches everything."
	helpRoleScope = "Limits the role to patterns such as server/crm or tool/crm/search_*; empty means no restriction."
	helpKeep      = "Use the secret that the cluster already stores."
	backendNames  = "memory node replicated"
)

func protocolVersionNames() string {
	names := []string{"auto"}
	for _, v := range mcp.Versions() {
		names = append(names, string(v))
	}
	return strings.Join(names, " ")
}

// fieldInfos holds the annotations of the built-in kinds, by kind and property path. A path joins
// the names of nested properties with dots, also through lists.
var fieldInfos = map[string]map[string]fieldInfo{
	record.ListingKind.Name: listingFields,
	record.GuardrailKind.Name: {
		"description": {title: "Description", help: "Why the guardrail exists."},
		"on":          {title: "Applies to", help: "Patterns such as server/crm, crm__search_* or *."},
		"except":      {title: "Except", help: "Patterns that the guardrail does not apply to."},
		"who":         {title: "Callers", help: helpSubjects},
		"when":        {title: "Condition", help: "A CEL expression such as args.amount > 500; it counts as true if it cannot be evaluated."},
		"detect":      {title: "Detectors", enum: strings.Join(detect.Names, " "), help: "The built-in detectors."},
		"patterns":    {title: "Regular expressions", help: "Custom detectors in Go syntax."},
		"max_size":    {title: "Size limit", help: "The maximum size of the JSON, such as 64KiB."},
		"webhook":     {title: "Webhook URL", help: "A service that allows, denies or changes each message."},
		"authzen":     {title: "AuthZEN URL", help: "An access evaluation endpoint that allows or denies each call."},
		"credential":  {title: "Credential", help: "Signs the requests to the webhook, or is sent to the AuthZEN endpoint."},
		"may_change":  {title: "Webhook can change messages", help: "Use the payload that the webhook returns."},
		"timeout":     {title: "Timeout", help: "For an external check; empty means 2s."},
		"on_error":    {title: "If the check fails", enum: "block allow", help: "Empty means block."},
		"in":          {title: "Inspect", enum: "arguments results both", help: "Empty means results for detectors and size limits, both for a webhook, and arguments otherwise."},
		"action":      {title: "Action", enum: "block redact truncate approve once", help: "Applies to each match, or to every call in scope if there is no check."},
		"observe":     {title: "Observe only", help: "Record what would happen, and change nothing."},
		"taint":       {title: "Taint", help: "Marks callers that receive a response, for conditions that read caller.taints."},
		"for":         {title: "Duration", help: "The minimum time that a taint lasts (empty means 1h), or the window of the action once (empty means 10m)."},

		"by":                {title: "Approved by", enum: "others self", help: "Empty means others; self asks the requester to confirm."},
		"approvals":         {title: "Approvers", help: "How many different people must allow a call; empty means 1."},
		"decide_within":     {title: "Decide within", help: "At most 7d; empty means 1h."},
		"use_within":        {title: "Use within", help: "How long an approval stays valid; empty means 15m."},
		"notify":            {title: "Notification URL", help: "Receives each approval request."},
		"notify_format":     {title: "Notification format", enum: "webhook slack teams", help: "Empty means webhook."},
		"notify_credential": {title: "Notification credential", help: "Signs a webhook notification, or holds the URL for Slack or Teams."},
		"notify_arguments":  {title: "Include arguments", help: "Send the arguments of the call in notifications."},

		"notify_url_credential": {title: "Secret notification URL", help: "The credential that holds the URL, if the URL contains a secret."},
		"qualified_ids":         {title: "Qualify subject IDs", help: "Send AuthZEN subject IDs as ISSUER#USER."},
	},
	record.KindCredential: {
		"kind":      {title: "Type", enum: "header oauth certificate login key exchange query basic variables", help: "A static header, OAuth client credentials, a TLS client certificate, an OAuth login, an API key for each user, a token exchange, a query key, basic authentication, or the variables of a package."},
		"header":    {title: "Header", def: "Authorization", help: "The header name, or several names separated by commas; empty means Authorization."},
		"token_url": {title: "Token URL", help: "The token endpoint of the OAuth provider."},
		"client_id": {title: "Client ID", help: "The OAuth client; for a login, empty means that the gateway registers a client. For a token exchange, a client selects enterprise-managed authorization (ID-JAG)."},
		"scopes":    {title: "Scopes", help: "The OAuth scopes to request."},
		"resource":  {title: "Resource indicator", help: "The audience of the OAuth tokens (RFC 8707)."},
		"query":     {title: "Query parameters", help: "For a REST API, the names of the query parameters that carry the key."},
		"variables": {title: "Variables", help: "For a package, the names of the environment variables whose values are in the secret."},
		"user":      {title: "User name", help: "For basic authentication; empty means that the secret is USER:PASSWORD."},
		"basic":     {title: "Basic authentication", help: "Each user enters USER:PASSWORD instead of an API key."},

		"auth_method":      {title: "Client authentication", enum: "private_key_jwt", help: "For OAuth client credentials, private_key_jwt means that the secret is a private key; empty means a client secret."},
		"issuer":           {title: "Issuer", help: "For a private key, the issuer URL of the OAuth provider, which is the audience of assertions; empty means the token URL."},
		"client_assertion": {title: "Client assertion", help: "The name of a token file in the node configuration, instead of a secret."},

		"login":                      {title: "Login settings", help: "Applies to the types login, key and exchange."},
		"login.personal":             {title: "Personal accounts", help: "Each user connects an account; otherwise, all users share one account."},
		"login.origins":              {title: "Allowed origins", help: "The only destinations of tokens, as SCHEME://HOST[:PORT] or command:NAME; in a file, empty means those of the servers that use the credential."},
		"login.upstream":             {title: "Server", help: "The server name in the redirect URL."},
		"login.server_url":           {title: "Server URL", help: "The URL from which the gateway discovers the OAuth provider."},
		"login.server_ca":            {title: "Server CA", help: "PEM certificates that discovery also trusts for the host of the server URL."},
		"login.header_credential":    {title: "Fixed headers", help: "The name of a stored credential whose headers discovery sends to the origin of the server URL; empty means those of the server."},
		"login.omit_resource":        {title: "Omit the resource", help: "Send no resource indicator, for a provider that rejects it."},
		"login.issuer":               {title: "Issuer", help: "The URL of the OAuth provider; empty means that the gateway discovers it."},
		"login.registration":         {title: "Client registration", enum: "preregistered cimd dynamic", help: "How the gateway gets a client ID; empty selects a method that the provider supports."},
		"login.auth_method":          {title: "Client authentication", enum: "client_secret_basic client_secret_post none", help: "How a preregistered client sends its secret; empty selects a method that the provider supports."},
		"login.params":               {title: "Authorization parameters", help: "Additional parameters of the authorization request, as NAME=VALUE."},
		"login.disconnect":           {title: "Disconnect accounts", help: "Allow a change that disconnects the connected accounts."},
		"login.authorize_url":        {title: "Authorization URL", help: "For a REST API without OAuth metadata; it requires the token URL and a client secret."},
		"login.explicit":             {title: "Explicit endpoints", readOnly: true},
		"login.revoke_url":           {title: "Revocation URL", readOnly: true},
		"login.redirect_url":         {title: "Redirect URL", readOnly: true},
		"login.generation":           {title: "Generation", readOnly: true, help: "Changes when all accounts are disconnected."},
		"login.catalog_user":         {title: "Catalog user", readOnly: true, help: "The user whose account lists the server's tools."},
		"login.catalog_user.issuer":  {title: "Issuer", readOnly: true},
		"login.catalog_user.subject": {title: "Subject", readOnly: true},
		"login.client_rejected":      {title: "Client rejected since", readOnly: true},

		"value_file":  {title: "Secret file", help: "The file from which mcpraft apply reads the secret."},
		"value_env":   {title: "Secret variable", help: "The environment variable from which mcpraft apply reads the secret."},
		"keep_secret": {title: "Keep the stored secret", help: helpKeep},
	},
	record.KindUpstream: {
		"transport":        {title: "Transport", enum: "http sse tcp websocket stdio rest client", help: "In a file, empty means the transport that the URL or the command implies."},
		"url":              {title: "URL", help: "The server's MCP endpoint, or the base URL of a REST API."},
		"command":          {title: "Command", help: "For stdio, the name of a command in the node configuration."},
		"session_mode":     {title: "Session mode", enum: "shared per_principal per_session per_call", help: "Which calls share a session or process. Empty means that the gateway selects the mode, which is per_principal for a new stdio server."},
		"request_timeout":  {title: "Request timeout", help: "At most 1h; empty means the node's default."},
		"secret_ref":       {title: "Node credential", help: "The name of a credential in the node configuration, instead of a stored credential."},
		"credential":       {title: "Credential", help: "The name of a stored credential; empty means no authentication."},
		"recovery":         {title: "Recovery", enum: "restart relocate takeover", help: "For stdio, whether a failed process restarts on the same node (the default), restarts on another node, or is replaced by a standby."},
		"files":            {title: "Files", enum: "keep discard", help: "For stdio. keep (the default) retains each home and runs its process on the node that has the files. discard uses temporary homes and always fails over."},
		"failover_timeout": {title: "Failover timeout", def: "15s", help: "How long a call waits for a lost process or tries the fallback URLs; the default is 15s."},
		"fallback_urls":    {title: "Fallback URLs", help: "Up to 7 other URLs of the same server, tried in order while the main URL is failing."},
		"balance":          {title: "Load balancing", enum: "urls dns", help: "Spread sessions and calls over all URLs, or over all their addresses in DNS; empty means failover."},
		"weights":          {title: "Weights", help: "With load balancing, the share of users for each URL, such as [95, 5]; 0 drains a URL."},

		"health_check":           {title: "Health check", help: "Setting any field enables the check."},
		"health_check.interval":  {title: "Interval", def: "10s", help: "The idle time before a probe, from 100ms to 1h; the default is 10s."},
		"health_check.timeout":   {title: "Probe timeout", def: "5s", help: "From 100ms to 1h; the default is 5s."},
		"health_check.threshold": {title: "Failure threshold", def: 3, help: "The number of consecutive failures that mark the server as failing; the default is 3."},
		"pool":                   {title: "Connection pool"},
		"pool.size":              {title: "Size", help: "The number of connections or stdio processes; the default depends on the transport."},
		"pool.max_overflow":      {title: "Extra connections", help: "Connections beyond the pool size, which are closed after use; empty means the default."},
		"pool.keep_alive":        {title: "Idle timeout", help: "How long an unused connection or stdio process remains; empty means the default, with which a shared process never stops."},
		"pool.timeout":           {title: "Wait timeout", help: "How long a call waits for a free connection; empty means the default."},

		"max_result":        {title: "Maximum result size", help: "For a REST API, the size at which results are truncated, from 1KiB to 16MiB; the default is 64KiB."},
		"operations":        {title: "Operations", help: "The requests of a REST API that clients see as tools."},
		"operations_digest": {title: "Digest of the operations", readOnly: true},
		"package":           {title: "Package", help: "npm:NAME@VERSION or pypi:NAME@VERSION. The nodes install it."},
		"bin":               {title: "Program", help: "One of the package's programs. Empty: the program that npx or uvx would run."},
		"args":              {title: "Arguments", help: "${NAME} is a variable of the credential, and ${HOME} is the private home directory."},
		"env":               {title: "Variables", help: "Values as in the arguments. Store secrets in a credential of kind variables."},
		"personal_env":      {title: "Variable for personal keys"},
		"extras":            {title: "Extras", help: "For a package from PyPI."},
		"with":              {title: "Further requirements", help: "For a package from PyPI, such as mcp<2."},
		"python":            {title: "Python version", help: "For a package from PyPI, such as 3.12."},
		"prerelease":        {title: "Prereleases", help: "For a package from PyPI: allow, disallow, if-necessary, explicit or if-necessary-or-explicit."},
		"openapi":           {title: "OpenAPI selection", help: "The selection that mcpraft upstreams set --openapi repeats."},
		"openapi.version":   {title: "API version"},
		"openapi.tags":      {title: "Tags"},
		"openapi.methods":   {title: "Methods"},
		"openapi.only":      {title: "Included names"},
		"openapi.except":    {title: "Excluded names"},
		"openapi.all":       {title: "All operations"},
		"openapi.set":       {title: "Constant arguments"},

		"openapi.slashes":      {title: "Slashes", help: "How a slash in each path variable is sent."},
		"openapi.excluded":     {title: "Excluded requests", help: "They stay excluded if their names change."},
		"openapi.retired":      {title: "Removed tools", help: "Their names pass to other requests only after a confirmation."},
		"openapi.fixed_fields": {title: "Constants in fields", help: "The constants also apply to fields."},

		"metadata": {title: "Metadata", help: "Key-value labels for your own use."},
		"pin":      {title: "Definition approval", enum: "report changes everything off", def: "report", help: "Whether to report new and changed definitions (the default), withhold changes until approved, withhold everything until approved, or skip the check."},
		"plain":    {title: "Allow unencrypted TCP", help: "Allow tcp:// to addresses other than loopback."},

		"cache":                   {title: "Cache rules", help: "Up to 32 rules that select the results to cache."},
		"cache.what":              {title: "Result type", enum: "tool resource lists"},
		"cache.name":              {title: "Name", help: "The tool name or resource URI at the server, which can contain the wildcard *."},
		"cache.ttl":               {title: "Time to live", help: "At most 24h."},
		"cache.max_size":          {title: "Maximum results", help: "The number of results that each node caches; empty means as many as fit."},
		"cache.public":            {title: "Share between users", help: "Return a cached result to users other than the original caller."},
		"cache.ignore_events":     {title: "Ignore change notifications", help: "Do not invalidate results when the server reports a change."},
		"cache.ignore_writes":     {title: "Ignore writes", help: "Do not invalidate results when a tool that writes is called."},
		"cache.write_through":     {title: "Write through", help: "Write a result to disk and Redis before sending the response."},
		"cache.even_if_it_writes": {title: "Treat as read-only", help: "Cache a tool even if the server does not mark it as read-only."},

		"protocol_version":  {title: "Protocol version", enum: protocolVersionNames(), def: "auto", help: "The MCP version to use with the server; by default, the gateway detects it."},
		"host_header":       {title: "Host header", help: "Empty means the host of the URL."},
		"server_name":       {title: "TLS server name", help: "Empty means the host of the URL."},
		"server_ca":         {title: "CA certificates", help: "PEM certificates to trust; empty means the system's roots."},
		"client_credential": {title: "Client certificate", help: "The name of a stored credential of type certificate."},
		"header_credential": {title: "Fixed headers", help: "The name of a stored credential of type header, which accompanies any other credential."},
		"event_webhooks":    {title: "Allow event webhooks", help: "Let clients subscribe to events that the server posts to their URLs, which bypasses roles, guardrails and offboarding."},
		"require_sandbox":   {title: "Required sandbox", enum: "off shield strict", def: "off", help: "For stdio, the sandbox level that a node must enforce to run the server; the default is off."},
		"identity_header":   {title: "Identity header", help: "The header for a signed JWT that names the caller; empty means that no JWT is sent."},
		"forward_headers":   {title: "Forwarded headers", help: "Up to 16 names of client headers that the server receives."},
		"url_file":          {title: "URL file", help: "The file from which mcpraft apply reads a URL that contains a key."},
		"url_env":           {title: "URL variable", help: "The environment variable from which mcpraft apply reads a URL that contains a key."},
		"disabled":          {title: "Disabled", help: "Clients cannot use a disabled server."},

		"origin":         {title: "Origin", help: "The registry entry from which the server was added."},
		"origin.source":  {title: "Source", help: "The source that is checked for updates; empty for a file."},
		"origin.name":    {title: "Entry", help: "The full name, such as com.example/tracker."},
		"origin.version": {title: "Version", help: "The pinned version of the entry."},
		"origin.digest":  {title: "Digest", help: "Detects a change to the remotes or packages of that version."},
		"origin.variant": {title: "Variant", help: "The remote or package that an upgrade prefers."},
		"origin.inputs":  {title: "Inputs", help: "The public values that an upgrade reuses."},

		"overrides":        {title: "Tool overrides", help: "Rules that fix arguments and hints of tools."},
		"overrides.tools":  {title: "Tools", help: "The server's own tool names; * matches any text, except with the hint read_only."},
		"overrides.except": {title: "Except", help: "Tools that the rule does not apply to."},
		"overrides.set":    {title: "Fixed arguments", help: "Values that the gateway inserts into every call; a tool without such an argument is withheld."},
		"overrides.hint":   {title: "Hint", enum: "read_only destructive", help: "Empty retains the server's annotations."},

		"withhold_incompatible": {title: "Withhold incompatible tools", help: "Hide tools whose input schema would make a model provider reject the whole request."},
	},
	record.SourceKind.Name: {
		"url":        {title: "URL", help: "The base URL of a registry with the MCP Registry API v0.1."},
		"credential": {title: "Credential", help: "The name of a stored credential to send to the registry."},
		"disabled":   {title: "Disabled", help: "Send no requests. To disable the predefined source, use the name official."},
	},
	record.KindVirtual: {
		"title":             {title: "Title", help: "The display name that clients see."},
		"instructions":      {title: "Instructions", help: "Text for models; empty means the instructions of the source servers."},
		"items":             {title: "Items", help: "The tools, prompts and resources to include."},
		"items.of":          {title: "Source", help: "A pattern such as tool/crm/search_* or prompt/crm/greeting."},
		"items.as":          {title: "Rename to", help: "Empty keeps the name."},
		"items.title":       {title: "Title", help: "Empty keeps the title."},
		"items.description": {title: "Description", help: "Empty keeps the description."},
		"items.pinned":      {title: "Always list", help: "List the tool even where clients find other tools only by search."},
	},
	record.KindToken: {
		"hash":         {title: "Token hash", writeOnly: true, help: "The hash that mcpraft token create --offline prints."},
		"keep_secret":  {title: "Keep the stored secret", help: helpKeep},
		"expires":      {title: "Expires", help: "At most 366 days from now."},
		"user":         {title: "User", help: "The identity of the token's holder; empty means a user with the token's name."},
		"user.issuer":  {title: "Issuer", help: "The URL or the configured name of an identity provider."},
		"user.subject": {title: "Subject", help: "The user's ID at the issuer."},
		"client_id":    {title: "Client ID", help: "The client that access rules and rate limits see."},
		"admin":        {title: "Administrator", help: "Allow full access, including the admin API."},
		"scopes":       {title: "Scopes", help: "Up to 32 scopes, which grants can require."},
		"roles":        {title: "Roles", help: "The token's only permissions, instead of administrator access."},
		"roles.role":   {title: "Role"},
		"roles.on":     {title: "Resources", help: helpRoleScope},
		"sessions":     {title: "Session storage", enum: backendNames, help: "Empty means the cluster's session setting."},
	},
	record.KindAccess: {
		"mode":          {title: "Access mode", enum: "open observe enforce", help: "Whether to allow, record or deny MCP requests that no role allows."},
		"disclose":      {title: "Disclose denials", help: "Report a denial as such; otherwise, the resource appears not to exist."},
		"max_staleness": {title: "Maximum staleness", help: "A node denies MCP requests after this long without a leader; empty means 5 minutes."},
	},
	record.KindRole: {
		"description": {title: "Description"},
		"permissions": {title: "Permissions", help: "Names such as tools.call or upstreams.put, optionally with * at one end."},
		"resources":   {title: "Resources", help: "Patterns such as server/crm or tool/crm/search_*; a leading ! makes an exception."},
		"when":        {title: "Condition", help: "A CEL expression; empty means that the role always applies."},
	},
	record.KindGrant: {
		"subject": {title: "Subject", help: "One of user:ISSUER#NAME, group:ISSUER#NAME, client:ISSUER#ID, issuer:ISSUER and anyone."},
		"role":    {title: "Role"},
		"on":      {title: "Resources", help: helpRoleScope},
		"scopes":  {title: "Required scopes", help: "The grant applies only to tokens with all of these scopes; empty matches every token."},
		"expires": {title: "Expires", help: "Empty means that the grant is permanent."},

		"also":         {title: "Further parts", help: "More access with the same role. Each part has its own resources, scopes and end."},
		"also.on":      {title: "Resources", help: helpRoleScope},
		"also.scopes":  {title: "Required scopes", help: "The part applies only to tokens with all of these scopes; empty matches every token."},
		"also.expires": {title: "Expires", help: "Empty means that the part is permanent."},
	},
	record.KindBlock: {
		"subject": {title: "Subject", help: "One of user:ISSUER#NAME, client:ISSUER#ID and token/NAME."},
		"reason":  {title: "Reason"},
		"until":   {title: "Expires", help: "Empty means that the block lasts until it is removed."},
	},
	record.KindLimit: {
		"limit":       {title: "Calls per window", help: "A limit of 0 rejects all calls."},
		"window":      {title: "Window", help: "From 100ms to 31 days."},
		"algorithm":   {title: "Algorithm", enum: "fixed_window token_bucket", help: "Empty means token_bucket if a burst is set, and fixed_window otherwise."},
		"burst":       {title: "Burst", help: "The capacity of the token bucket; empty means the calls per window."},
		"per":         {title: "Count per", enum: "user client tool server", help: "Each combination has a separate counter; empty means a single counter."},
		"subjects":    {title: "Subjects", help: helpSubjects},
		"resources":   {title: "Resources", help: helpResources},
		"when_unsure": {title: "Without a leader", enum: "allow refuse", def: "allow", help: "Whether a node without a leader allows calls up to its share of the limit (the default) or rejects them."},
		"wait":        {title: "Wait", help: "How long a call can wait for quota, at most 50s; a call whose turn is later is rejected at once."},
	},
	record.KindHiddenTools: {
		"rules":      {title: "Rules", help: "The last rule that matches a tool applies."},
		"rules.of":   {title: "Tools", help: "A pattern such as tool/crm/delete_*."},
		"rules.show": {title: "Show", help: "Show tools that an earlier rule hides."},
	},
	record.KindFirewall: {
		"default":           {title: "Default action", enum: "allow deny", def: "allow", help: "Applies to connections to the MCP and admin ports that match no rule."},
		"rules":             {title: "Rules", help: "The first matching rule applies."},
		"rules.protocol":    {title: "Protocol", enum: "tcp udp icmp"},
		"rules.source":      {title: "Source", help: "An address or a prefix, such as 10.1.0.0/16; empty matches any address."},
		"rules.destination": {title: "Destination", help: "The node's address or prefix; empty matches any address."},
		"rules.port":        {title: "Port", help: "One of mcp, admin, a number and a range such as 8000-8100; empty means mcp and admin for TCP, and all ports for UDP."},
		"rules.action":      {title: "Action", enum: "allow deny"},
		"rules.comment":     {title: "Comment", help: "At most 64 characters."},
	},
	record.KindAudit: {
		"calls":           {title: "Record requests", help: "Configuration changes are always recorded."},
		"rules":           {title: "Rules", help: "The first rule that matches a request applies."},
		"rules.subjects":  {title: "Subjects", help: helpSubjects},
		"rules.on":        {title: "Resources", help: helpResources},
		"rules.level":     {title: "Level", enum: "calls everything none", def: "calls", help: "Record calls (the default), also lists and notifications, or only denials."},
		"rules.arguments": {title: "Arguments", enum: "names none hashed plain", def: "names", help: "Record the argument names (the default), nothing, hashed values, or plain values."},
		"rules.fields":    {title: "Recorded arguments", help: "With plain values, the arguments to record; empty means all."},
		"rules.errors":    {title: "Error messages", enum: "text", help: "With text, record the server's message when a call fails. It can contain arguments and personal data."},
		"rules.before":    {title: "Record before the call", help: "Write the event to disk before sending the call."},
		"keep_for":        {title: "Retention", def: "90d", help: "From 1h to ten years; the default is 90 days."},
		"keep_bytes":      {title: "Size limit in bytes", def: int64(10 << 30), help: "For each node, at least 64 MiB; the default is 10 GiB."},
		"when_full":       {title: "When the log is full", enum: "refuse drop", def: "refuse", help: "Whether a node that cannot write events rejects requests (the default) or drops the events."},
		"usage":           {title: "Usage history", enum: "users totals off", help: "Whether calls are counted by user, only in total, or not at all. By default, users are recorded if requests are audited."},
	},
	record.KindSessions: {
		"ttl":               {title: "Time to live", def: "30m", help: "The default TTL of a session, from 1s to 720h; empty means 30m."},
		"max_total":         {title: "Maximum sessions", def: 1_000_000, help: "The number of live sessions in the cluster; the default is 1,000,000."},
		"max_per_principal": {title: "Maximum sessions per user", help: "Empty means 1,024, or the maximum for the cluster if that is lower."},
		"cleanup_interval":  {title: "Cleanup interval", def: "15s", help: "The time between scans for expired sessions, from 100ms to 1h; the default is 15s."},
		"tombstone_ttl":     {title: "Retention of ended sessions", def: "10m", help: "From 1s to 24h; the default is 10m."},
		"backend":           {title: "Session storage", enum: backendNames, def: "replicated", help: "Whether new sessions are stored in one node's memory, on one node's disk, or on all nodes (the default)."},
	},
}
