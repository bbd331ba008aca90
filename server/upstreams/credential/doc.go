// Package credential provides the credentials that the cluster sends to upstreams instead of its
// clients' tokens: static headers, access tokens from the OAuth client credentials grant (RFC 6749,
// section 4.4), and TLS client certificates.
//
//	creds := credential.New(node, keys, transport, config)
//	node.Watch(creds.Changed)
//	header, err := creds.Get(ctx, "tracker")
//
// Credentials are records in the replicated state. Their secrets are sealed with the cluster's
// keys, so every node can decrypt them and no state file reveals them. Only the node that holds a
// credential's lock fetches an access token, and it shares the token with the other nodes. A token
// endpoint therefore sees one request per token, however many nodes and callers need it.
//
// The package does not depend on upstreams or the admin API. Secret values never appear in logs or
// errors.
package credential
