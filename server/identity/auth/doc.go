// Package auth authenticates callers. Create an [Auth] with [New], call [Auth.Run], and pass state
// changes to [Auth.Changed].
//
// # Authentication
//
// [Auth.Authenticate] converts credentials to an [exchange.Caller], or returns an error with a
// hint. It accepts three kinds of credentials:
//   - static tokens from the node's configuration (the bootstrap token and the dev token);
//   - API tokens of the form mcpraft_NAME_SECRET, which are records in the replicated state;
//   - JWTs from the configured issuers, each valid for either MCP or the admin API but never both
//     ([Issuer.AdminAudience]).
//
// An accepted token is cached until it expires or until any token, cluster key or issuer key
// changes. A revocation therefore takes effect on a node as soon as the node applies the log entry.
// Every request still checks whether the caller is blocked and whether the node's state is fresh
// enough to decide. Code that holds streams open for callers learns of changes through
// [Auth.Watch].
//
// An error reveals nothing about a bad signature except that it does not verify, and mentions a
// token's claims only after the signature is verified. The explanation for the operator
// ([exchange.Rejection]) is written to the log, at a limited rate, and to the audit log.
//
// The gateway is an OAuth resource server. [Auth.Challenge] and [Auth.Metadata] direct clients to
// an authorization server (RFC 9728). If no issuer is configured, they advertise nothing, because
// clients would otherwise try to register. [Auth.StepUp] challenges a client to request more scopes
// and prevents challenge loops.
//
// # Issuer keys
//
// Each node stores the keys that it has fetched in its data directory, and exchanges them with the
// other nodes (docs/format/issuer-keys.md). They are not replicated state, because a restore would
// bring withdrawn keys back.
//
// The package reads no other files and registers no routes. The caller supplies secrets and addresses.
package auth
