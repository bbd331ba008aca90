// Package nodeconf loads a node's configuration, keys and recovery kits for commands that work on
// its files. Start with ConfigFlags.
package nodeconf
