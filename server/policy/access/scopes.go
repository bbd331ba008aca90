package access

import (
	"maps"
	"slices"
)

// BlocksAs reports whether p and q have the same blocks.
func (p *Policy) BlocksAs(q *Policy) bool {
	return sameBlocks(p.blocks, q.blocks) && sameBlocks(p.implied.subjects, q.implied.subjects) && sameBlocks(p.implied.addresses, q.implied.addresses)
}

// maxScopes limits the result of Scopes, which is served to unauthenticated clients.
const maxScopes = 256

// Scopes returns the scopes that grants for MCP require, sorted. It omits scopes for the admin API,
// because clients request every listed scope.
func (p *Policy) Scopes() []string {
	if known := p.scopes.Load(); known != nil {
		return *known
	}
	found := make(map[string]struct{})
	for _, grants := range p.grants {
		for _, g := range grants {
			if !p.role(g.Role).permitsMCP() {
				continue
			}
			for _, scope := range g.Scopes {
				found[scope] = struct{}{}
			}
		}
	}
	list := slices.Sorted(maps.Keys(found))
	list = list[:min(len(list), maxScopes)]
	p.scopes.Store(&list)
	return list
}
