package apply

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// maxExportBytes keeps an export below the size of response that clients read.
const maxExportBytes = 60 << 20

func (h *Handlers) export(ctx context.Context, c *operation.Call, r *adminapi.ExportRequest) (all adminapi.Export, info adminapi.Info, err error) {
	kinds := h.AllKinds
	if r.Kind != "" {
		k, err := objects.KindNamed(kinds, r.Kind)
		if err != nil {
			return all, info, err
		}
		kinds = []*objects.Kind{k}
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return all, info, err
	}
	defer view.Close()
	all.Documents = []adminapi.Document{}
	size := 0
	for _, k := range kinds {
		whole := c.AllowedAny(record.Pattern{What: record.PatternAll}, k.Ops.Show) || k.Naming == adminapi.Singleton && c.AllowedAny(k.Pattern(""), k.Ops.Show)
		if !whole {
			all.Omitted = append(all.Omitted, k.Name)
		}
		for o, err := range k.All(view) {
			var owned record.Ownership
			if err == nil && r.Owner != "" {
				owned, err = view.Ownership(0, record.ObjectID{Kind: k.Name, Name: o.Name})
			}
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return all, info, err
			}
			if owned.Owner != r.Owner || !whole && !c.AllowedAny(k.Pattern(o.Name), k.Ops.Show) {
				continue
			}
			d := adminapi.Document{Kind: k.Name, Spec: o.Spec}
			if k.Naming == adminapi.Named {
				d.Name = o.Name
			}
			if size += 32 + len(d.Kind) + len(d.Name) + len(d.Spec); size > maxExportBytes {
				return all, info, fault.New(fault.TooLarge, "the export exceeds %d bytes", maxExportBytes).WithHint("export one part at a time, with --kind or --owner")
			}
			all.Documents = append(all.Documents, d)
		}
	}
	return all, info, nil
}
