package cluster

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// snapshotPolicy returns the compression and the encryption of the snapshot that r requests.
func (h *Handlers) snapshotPolicy(ctx context.Context, r *adminapi.SnapshotRequest) (seal.Policy, error) {
	compression := seal.Zstd
	if r.Compression != "" {
		var err error
		compression, err = seal.ParseCompression(r.Compression)
		if err != nil {
			return seal.Policy{}, err
		}
	}
	if r.Plain || h.SnapshotKeys == nil {
		return seal.Policy{Compression: compression}, nil
	}
	policy, err := h.SnapshotKeys(ctx)
	if err != nil {
		return seal.Policy{}, fault.New(fault.Precondition, "cannot encrypt the snapshot on node %s: %v", h.Node, err).
			WithHint("do not restart the nodes yet; to encrypt the snapshot with a new key, run: " +
				"mcpraft keys generate rescue.keys && mcpraft snapshot save --key-file rescue.keys")
	}
	policy.Compression = compression
	return policy, nil
}
