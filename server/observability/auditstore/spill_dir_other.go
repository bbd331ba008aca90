//go:build !linux

package auditstore

// SpillDir returns "", because no directory in memory is known on this system.
func SpillDir() string { return "" }
