//go:build !unix

package nodeconf

// ForbidCoreDumps does nothing on platforms without RLIMIT_CORE.
func ForbidCoreDumps() error { return nil }
