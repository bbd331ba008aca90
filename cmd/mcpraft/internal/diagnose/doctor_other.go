//go:build !linux

package diagnose

import "os"

func writable(dir string) bool {
	f, err := os.CreateTemp(dir, ".mcpraft-doctor-*")
	if err != nil {
		return false
	}
	_ = f.Close()
	return os.Remove(f.Name()) == nil
}

func clockSynced() (kept, known bool) { return false, false }
