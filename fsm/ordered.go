package fsm

import (
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// orderedFS syncs a directory before Pebble creates a marker file in it. Pebble creates a manifest,
// then the marker that points to it, and syncs the directory once for both. On a file system that
// reorders directory updates, a power failure could leave a marker without its manifest, and the
// database would never open again.
type orderedFS struct{ vfs.FS }

func (fs orderedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasPrefix(fs.PathBase(name), "marker.") {
		if err := durable.SyncDir(fs.FS, fs.PathDir(name)); err != nil {
			return nil, err
		}
	}
	return fs.FS.Create(name, category)
}
