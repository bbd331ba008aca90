package mcpconn

import "github.com/mcpraft/mcpraft/internal/clientfile"

// An Adoption asks for the upstream of a server that setup moves.
type Adoption struct {
	Server  clientfile.Named // with its variables expanded
	Written clientfile.Entry // as the client's file had it

	Shared  bool // for a stdio server: the node runs it, instead of each client
	Sandbox bool // for a shared server

	// Replaces, if not empty, is the upstream to change in place, so that its rules still apply. Unless Discard
	// is set, that fails with fault.Precondition if it would lose a later change to the upstream.
	Replaces string
	Discard  bool

	// Test is called once the upstream can be used. If it fails, the adoption is reversed.
	Test func(alias string) error
}
