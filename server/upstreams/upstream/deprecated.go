package upstream

import "github.com/mcpraft/mcpraft/internal/net/outbound"

// Guard decides which addresses a node is allowed to dial.
//
// Deprecated: Upstreams checks every address that it dials.
type Guard = outbound.Guard

// RefusedAddressError reports an address that a node is not allowed to dial.
//
// Deprecated: Upstreams checks every address that it dials.
type RefusedAddressError = outbound.RefusedAddressError
