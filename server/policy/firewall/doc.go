// Package firewall filters a node's incoming connections using the cluster's ordered rule list
// (record.Firewall). The first matching rule wins. Create a [Firewall] with [New], call
// [Firewall.Run], and pass state changes to [Firewall.Changed].
//
// The package enforces TCP rules itself on the MCP and admin ports. A denied connection is closed
// before any data is read, and an open connection is closed if a rule change denies it. For
// requests forwarded by a trusted proxy, the client's address is checked too. The operating system
// must enforce rules for protocols and ports that mcpraft does not listen on, so the package also
// writes the rules for nftables (firewall.nft_file).
//
// Rules never apply to the peer port or to connections from the local machine. The package does not
// depend on the caller's identity.
package firewall
