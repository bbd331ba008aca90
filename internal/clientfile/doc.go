// Package clientfile reads and edits the MCP server lists in the configuration files of MCP
// clients.
//
// Use [Lookup] to get a [Client] that can read, add, replace and remove one entry, or [Servers] to
// read all entries of any client's file. [All] defines the file location, list key and entry format
// of each client.
//
// An edit preserves everything outside the entry byte for byte, including comments and formatting.
// A file that cannot be edited that way is rejected instead of rewritten. JSON files may contain
// comments and trailing commas, as editors allow.
//
// The package does no I/O and does not depend on a cluster.
package clientfile
