package nodeconf

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
)

// The key ring is replicated, so a stopped node cannot reseal it. Instead, keys recover writes
// grants that open the node's key rings to this file in the data directory, sealed for the new root
// keys. The node uses them until the leader reseals the key ring.
const (
	RecoveredFile    = "recovered.keys"
	RecoveredContext = "recovered key rings"
)

// recoveredGrants returns the grants that keys recover left in a data directory, or nil.
func recoveredGrants(dir string, roots seal.Ring) ([]byte, error) {
	file := filepath.Join(dir, RecoveredFile)
	sealed, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, raftnode.ForeignDirectory(dir, err)
	}
	if err == nil {
		sealed, err = roots.OpenObject(RecoveredContext, sealed)
	}
	if err != nil {
		return nil, fault.New(fault.Of(err), "cannot decrypt %s: %v", file, err).WithHint("run mcpraft keys recover again with this configuration; if other nodes are ready, remove the file")
	}
	return sealed, nil
}
