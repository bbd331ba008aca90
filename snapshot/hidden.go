package snapshot

import (
	"context"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// CheckHidden returns an error if delete markers hide every backup of b's cluster, or of any cluster if
// b.Cluster is zero. It returns nil if the destination has no versions, or does not list them.
func (b Backups) CheckHidden(ctx context.Context) error {
	bucket, ok := b.Store.(*blob.S3)
	if !ok {
		return nil
	}
	wanted, checked := b.Cluster, record.ID{}
	for name := range bucket.Hidden(ctx, "v1/") {
		text, _, _ := strings.Cut(strings.TrimPrefix(name, "v1/"), "/")
		id, err := record.ParseID(text)
		if err != nil || id == checked || !wanted.IsZero() && id != wanted {
			continue
		}
		b.Cluster, checked = id, id
		if list, err := b.List(ctx); err == nil && len(list) == 0 { // pruning also leaves delete markers
			return fault.New(fault.NotFound, "cannot read the backups of cluster %s: delete markers hide all of them in %s", id, bucket).
				WithHint("to bring them back, run with credentials that can delete object versions: %s", bucket.UnhideCommand("v1/"+text+"/"))
		}
	}
	return nil
}
