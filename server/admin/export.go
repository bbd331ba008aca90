package admin

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// maxExportBytes keeps an export below the size of response that clients read.
const maxExportBytes = 60 << 20

func (a *API) export(ctx context.Context, c *call, r *adminapi.ExportRequest) (all adminapi.Export, info adminapi.Info, err error) {
	kinds := a.kinds
	if r.Kind != "" {
		k, err := kindNamed(kinds, r.Kind)
		if err != nil {
			return all, info, err
		}
		kinds = []*kind{k}
	}
	view, info, err := a.view(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return all, info, err
	}
	defer view.Close()
	all.Documents = []adminapi.Document{}
	size := 0
	for _, k := range kinds {
		whole := c.allowedAny(record.Pattern{What: record.PatternAll}, k.ops.Show) || k.Naming == adminapi.Singleton && c.allowedAny(k.pattern(""), k.ops.Show)
		if !whole {
			all.Omitted = append(all.Omitted, k.Name)
		}
		for o, err := range k.all(view) {
			var owned record.Ownership
			if err == nil && r.Owner != "" {
				owned, err = view.Ownership(0, record.ObjectID{Kind: k.Name, Name: o.name})
			}
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return all, info, err
			}
			if owned.Owner != r.Owner || !whole && !c.allowedAny(k.pattern(o.name), k.ops.Show) {
				continue
			}
			d := adminapi.Document{Kind: k.Name, Spec: o.spec}
			if k.Naming == adminapi.Named {
				d.Name = o.name
			}
			if size += 32 + len(d.Kind) + len(d.Name) + len(d.Spec); size > maxExportBytes {
				return all, info, fault.New(fault.TooLarge, "the export exceeds %d bytes", maxExportBytes).WithHint("export one part at a time, with --kind or --owner")
			}
			all.Documents = append(all.Documents, d)
		}
	}
	return all, info, nil
}
