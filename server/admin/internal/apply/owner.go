package apply

import (
	"context"

	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) owners(ctx context.Context, c *operation.Call, r *adminapi.OwnersRequest) (all adminapi.Owners, info adminapi.Info, err error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return all, info, err
	}
	defer view.Close()
	all.Objects = []adminapi.OwnedObject{}
	for o, err := range view.Ownerships(0) {
		if err != nil {
			return all, info, err
		}
		if k, err := objects.KindNamed(h.AllKinds, o.Object.Kind); err == nil && objects.CanRead(c, k, o.Object.Name) {
			all.Objects = append(all.Objects, adminapi.OwnedObjectOf(&o))
		}
	}
	last, err := view.Applied(0)
	all.DirectoryApplied = adminapi.TimeAt(last.Directory.At)
	return all, info, err
}
