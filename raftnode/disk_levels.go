package raftnode

import "cmp"

// DiskLevels returns the free bytes at which a node warns about a file system of the given size, and those at which
// it rejects most commands.
func (c *Config) DiskLevels(total uint64) (warning, reserve uint64) {
	percent := min(total, cmp.Or(c.DiskBasis, largeDisk)) / 100
	return warnPercent * percent, lowPercent * percent
}
