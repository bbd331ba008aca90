package mcp

import "slices"

// A Version is an MCP protocol version, named by its date. Versions sort chronologically as
// strings.
type Version string

// The known protocol versions.
const (
	V20241105 Version = "2024-11-05"
	V20250326 Version = "2025-03-26"
	V20250618 Version = "2025-06-18"
	V20251125 Version = "2025-11-25"
	V20260728 Version = "2026-07-28"
)

// NewestLegacy is the latest protocol version that initialize negotiates.
const NewestLegacy = V20251125

// Versions returns the known protocol versions, latest first.
func Versions() []Version {
	return []Version{V20260728, V20251125, V20250618, V20250326, V20241105}
}

// LegacyVersions returns the protocol versions that have sessions, latest first.
func LegacyVersions() []Version { return Versions()[1:] }

// ModernVersions returns the stateless protocol versions, latest first.
func ModernVersions() []Version { return Versions()[:1] }

// Known reports whether v is one of Versions.
func (v Version) Known() bool { return slices.Contains(Versions(), v) }

// Modern reports whether v belongs to the stateless era, even if v is not a known version.
func (v Version) Modern() bool { return v.AtLeast(V20260728) && len(v) == len(V20260728) }

// AtLeast reports whether v is not older than other.
func (v Version) AtLeast(other Version) bool { return v >= other }

// Batches reports whether v allows JSON-RPC batches. 2024-11-05 does not mention them, but
// accepting them does no harm.
func (v Version) Batches() bool { return v == V20250326 || v == V20241105 }

// NegotiateLegacy returns the protocol version for an initialize response: requested if it is a
// known legacy version, and NewestLegacy otherwise.
func NegotiateLegacy(requested string) Version {
	if v := Version(requested); slices.Contains(LegacyVersions(), v) {
		return v
	}
	return NewestLegacy
}

// UnsupportedVersion returns the error for a modern request with an unsupported protocol version.
func UnsupportedVersion(requested string) *Error {
	data, err := Marshal(map[string]any{"supported": Versions(), "requested": requested})
	if err != nil {
		data = nil // unreachable: strings always encode
	}
	return &Error{Code: CodeUnsupportedVersion, Message: "unsupported protocol version", Data: data}
}
