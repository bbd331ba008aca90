package catalog

import (
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Some servers have tools, prompts or resources but declare no capability for them, or declare it
// as null. The catalog requests those lists anyway, and a failure does not count against the server.

const (
	// undeclaredTimeout bounds such a request, because some servers ignore unknown methods.
	undeclaredTimeout = 10 * time.Second

	// allUndeclared is the longest text that withListed can add.
	allUndeclared = `,"tools":{},"prompts":{},"resources":{}`
)

func isDeclared(capabilities []byte, name string) bool {
	value := mcp.Field(capabilities, name)
	return len(value) > 0 && value[0] == '{'
}

// isUndeclared reports whether capabilities leave it unclear if the server has the named list: the
// member is not an object, or it is missing and no other list is declared.
func isUndeclared(capabilities []byte, name string) bool {
	if mcp.Field(capabilities, name) != nil {
		return !isDeclared(capabilities, name)
	}
	return !slices.ContainsFunc(lists, func(l list) bool { return isDeclared(capabilities, l.capability) })
}

// withListed returns capabilities with a member for each undeclared list that has items.
func withListed(capabilities []byte, hasItems func(Kind) bool) []byte {
	out := capabilities
	for _, l := range lists {
		if isUndeclared(capabilities, l.capability) && hasItems(l.kind) {
			out = mcp.WithField(out, []byte("{}"), l.capability)
		}
	}
	return out
}

// Declare adds to an initialize or server/discover result the capabilities that the upstream has
// but does not declare, because clients request only declared lists. s may be nil.
func (s *Slice) Declare(result []byte) []byte {
	if s == nil {
		return result
	}
	declared := mcp.Field(result, "capabilities")
	all := withListed(declared, func(k Kind) bool { return len(s.Items(k)) > 0 })
	if mcp.Same(all, declared) {
		return result
	}
	return mcp.WithField(result, all, "capabilities")
}
