package tools

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

func (h *Handlers) virtualKind() *objects.Kind {
	return objects.Collection[record.Virtual, adminapi.Virtual]{
		Pattern: record.PatternVirtual,
		Ops:     adminapi.ObjectOps{Put: adminapi.OpPutVirtual, List: adminapi.OpVirtuals, Show: adminapi.OpVirtual, Remove: adminapi.OpRemoveVirtual},
		Get:     (*fsm.View).Virtual, All: (*fsm.View).Virtuals, Size: virtualSize, Convert: virtualOf,
		Identify:    func(r *record.Virtual) (string, uint64) { return r.Name, r.Revision },
		GuardRemove: operation.Confined,
		Removal: func(name string, ifRevision uint64) fsm.Command {
			return &fsm.RemoveVirtual{Name: name, IfRevision: ifRevision}
		},
		Document:  func(v *record.Virtual) any { return adminapi.VirtualSpecOf(v) },
		Summarize: h.summarizeVirtuals, Detail: h.describeVirtual,
	}.Declare(&objects.Kind{
		Check: checkVirtualDocument, Put: putVirtualDocument,
		References: func(o *objects.Stored) []record.ObjectID { return objects.RecordOf[record.Virtual](o).References() },
	})
}

// storedVirtual returns the body that a patch of a virtual server changes.
func storedVirtual(view *fsm.View, r operation.Request) (any, uint64, error) {
	v, err := view.Virtual(0, r.(*adminapi.PutVirtualRequest).Name)
	if err != nil {
		return nil, 0, err
	}
	return adminapi.VirtualSpecOf(&v), v.Revision, nil
}

func (h *Handlers) putVirtual(ctx context.Context, c *operation.Call, r *adminapi.PutVirtualRequest) (adminapi.Receipt, adminapi.Info, error) {
	snapshot, err := h.latestCatalog(ctx, c)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	v := record.Virtual{Name: r.Name, Title: r.Title, Instructions: r.Instructions}
	for n, i := range r.Items {
		if i.Of, err = patternOf(c, snapshot, fmt.Sprintf("items[%d].of", n), i.Of); err != nil {
			return adminapi.Receipt{}, adminapi.Info{}, err
		}
		v.Items = append(v.Items, record.VirtualItem(i))
	}
	if r.RequireMatch {
		if err := requireMatches(ctx, c, snapshot, &v); err != nil {
			return adminapi.Receipt{}, adminapi.Info{}, err
		}
	}
	return c.Write(ctx, r.WriteOptions, r, &fsm.PutVirtual{Virtual: v, IfRevision: r.IfMatch})
}

// requireMatches rejects an item that v adds, if the item is probably misspelled. A server that lists
// nothing can be unavailable, and a resource need not be listed, so their items pass.
func requireMatches(ctx context.Context, c *operation.Call, snapshot *catalog.Snapshot, v *record.Virtual) error {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, _ := view.Virtual(0, v.Name) // a new virtual server has no items
	listed := slices.Concat(snapshot.All.Items(catalog.Tool), snapshot.All.Items(catalog.Prompt))
	return operation.Each("items", v.Items, func(field string, item *record.VirtualItem) error {
		of, _ := record.ParsePattern(item.Of)
		if !of.OneServer() || slices.ContainsFunc(old.Items, func(i record.VirtualItem) bool { return i.Of == item.Of }) {
			return nil
		}
		if _, err := view.Upstream(0, of.Server); fault.Of(err) == fault.NotFound {
			return fault.At(field+".of", fault.New(fault.Invalid, "no server is named %q", of.Server).WithHint("correct the name, or add the server first"))
		}
		lists := func(i *catalog.Item) bool { return i.Alias == of.Server }
		matches := func(i *catalog.Item) bool { return i.MatchedBy(of) }
		if (of.What == record.PatternTool || of.What == record.PatternPrompt) && slices.ContainsFunc(listed, lists) && !slices.ContainsFunc(listed, matches) {
			return fault.At(field+".of", fault.New(fault.Invalid, "%s lists no %s that matches %q", of.Server, of.What, item.Of).WithHint("correct the name"))
		}
		return nil
	})
}

func (h *Handlers) describeVirtual(ctx context.Context, c *operation.Call, view *fsm.View, v *record.Virtual, shown *adminapi.Virtual) error {
	snapshot, err := h.Names.Catalog.Current(ctx)
	countItems(snapshot, shown)
	if seen, ok := snapshot.Virtual(v.Name); ok {
		shown.Shown, shown.Left = shownItems(seen), omittedItems(snapshot, v, seen.Virtual.Left)
		shown.ClientWarnings = endpointWarnings(c, seen)
	}
	for i, left := range shown.Left {
		if of, _ := record.ParsePattern(left.Of); of.OneServer() && lookup.RunsInClients(view, of.Server) && c.CanSeeServer(of.Server) {
			shown.Left[i].Why = "upstream " + of.Server + " runs in its clients, so a virtual server cannot include its items"
		}
	}
	if err == nil {
		shown.Dependents, err = h.DependentsOf(c, view, snapshot, v.Name)
	}
	return err
}

// maxSeenBytes limits the size of each of the lists Shown and Left of a virtual server.
const maxSeenBytes = operation.MaxPageBytes / 2

func shownItems(seen *catalog.View) (list []adminapi.ShownItem) {
	bytes := 0
	for _, k := range catalog.AllKinds() {
		for _, i := range seen.Items(k) {
			if bytes += 64 + len(i.Public) + len(i.Name); bytes > maxSeenBytes {
				return list
			}
			list = append(list, adminapi.ShownItem{Kind: strings.TrimSuffix(k.String(), "s"), Name: i.Public, Server: i.Alias, Own: i.Name})
		}
	}
	return list
}

func omittedItems(snapshot *catalog.Snapshot, v *record.Virtual, left []catalog.Left) (list []adminapi.LeftItem) {
	bytes := 0
	for _, l := range left {
		if l.Item >= len(v.Items) {
			break // the record changed after the catalog was built
		}
		of := v.Items[l.Item].Of
		if l.Name == "" {
			l.Why = cmp.Or(noMatchReason(snapshot, of), l.Why)
		}
		if bytes += 64 + len(of) + len(l.Name) + len(l.Why); bytes > maxSeenBytes {
			break
		}
		list = append(list, adminapi.LeftItem{Item: l.Item, Of: of, Name: l.Name, Why: l.Why})
	}
	return list
}

// noMatchReason returns a more specific reason than the catalog's for why an item matches nothing
// visible, or "".
func noMatchReason(snapshot *catalog.Snapshot, of string) string {
	p, err := record.ParsePattern(of)
	if err != nil {
		return ""
	}
	if _, ok := snapshot.Virtual(p.Server); ok {
		return p.Server + " is a virtual server: refer to its items by their upstream names"
	}
	if p.What != record.PatternTool {
		return ""
	}
	for _, i := range snapshot.All.Items(catalog.Tool) {
		if i.MatchedBy(p) {
			return lookup.Absence(snapshot, record.Pattern{What: p.What, Server: i.Alias, Name: i.Name}).Why
		}
	}
	return ""
}

func (h *Handlers) summarizeVirtuals(ctx context.Context, _ *operation.Call, _ *fsm.View, items []adminapi.Virtual) error {
	snapshot, err := h.Names.Catalog.Current(ctx)
	for i := range items {
		countItems(snapshot, &items[i])
	}
	return err
}

func virtualSize(v *record.Virtual) int {
	n := 512 + len(v.Title) + len(v.Instructions)
	for i := range v.Items {
		item := &v.Items[i]
		n += 64 + len(item.Of) + len(item.As) + len(item.Title) + len(item.Description)
	}
	return n
}

func virtualOf(v *record.Virtual) adminapi.Virtual {
	return adminapi.Virtual{
		Name:        v.Name,
		VirtualSpec: adminapi.VirtualSpecOf(v),
		Created:     adminapi.TimeOf(v.Created.Time()),
		Updated:     adminapi.TimeOf(v.Updated.Time()),
		Revision:    v.Revision,
	}
}

func countItems(snapshot *catalog.Snapshot, shown *adminapi.Virtual) {
	seen, _ := snapshot.Virtual(shown.Name)
	tools := seen.Items(catalog.Tool)
	shown.Tools, shown.Tokens = len(tools), TokensOf(tools)
	shown.Prompts = len(seen.Items(catalog.Prompt))
	shown.Resources = len(seen.Items(catalog.Resource)) + len(seen.Items(catalog.Template))
}

// guardPutVirtual requires lasting access to each new item. Access that is temporary, conditional or
// due to the access mode suffices only for the caller's own upstreams, and only if the caller
// gains nothing through the virtual server.
func guardPutVirtual(d *objects.Delegate, r *adminapi.PutVirtualRequest) error {
	old, err := operation.Optional(d.View.Virtual(0, r.Name))
	if err != nil {
		return err
	}
	had := make(map[string]bool, len(old.Items))
	for _, item := range old.Items {
		had[item.Of] = true
	}
	return operation.Each("items", r.Items, func(field string, item *adminapi.VirtualItem) error {
		if of, err := lookup.ParsePattern(d.Call, d.Resolver.Snapshot, item.Of); err == nil && had[of.String()] {
			return nil
		}
		of, err := d.Resolver.Item(item.Of)
		if err != nil {
			return operation.WithField(field+".of", err)
		}
		if err := checkExemption(d, of, r.Name); err != nil {
			return err
		}
		permission := operation.PermissionOf[of.What]
		act := d.Act(permission, of)
		switch {
		case d.DelegablePermissions().MayAll(act):
			return nil
		case d.Rights.Mode == record.AccessEnforce && !d.Rights.MayAll(act):
			return fault.New(fault.Forbidden, "permission denied: you are not allowed to use all of %s, so you cannot expose it to the users of %s", of, r.Name).
				WithHint("to see how to get access, run: mcpraft auth can-i %s %s", permission, shell.Quote(of.String()))
		case d.Has(adminapi.OpPutUpstream.String(), operation.UpstreamsOf(of)) && d.GainedPermission(of, operation.ServerNamed(r.Name)) == "":
			return nil
		}
		return operation.NotDelegableError(of.String())
	})
}

// checkExemption returns an error if adding items to a virtual server would exempt them from a guardrail.
func checkExemption(d *objects.Delegate, items record.Pattern, virtual string) error {
	for o, err := range d.View.Objects(0, record.GuardrailKind, "") {
		if err != nil {
			return err
		}
		spec, err := o.Decode()
		if err != nil {
			return err
		}
		if guardrail.ExemptsVia(spec.(*record.Guardrail), items, virtual) {
			return fault.New(fault.Forbidden, "permission denied: %s is exempt from a guardrail that can apply to %s", virtual, items).
				WithHint("ask an administrator whose role is not limited to some servers")
		}
	}
	return nil
}

func checkVirtualDocument(d *objects.Document) error {
	spec := d.Value.(*adminapi.VirtualSpec)
	v := record.Virtual{Name: d.Name, Title: spec.Title, Instructions: spec.Instructions}
	for i, item := range spec.Items {
		of, err := lookup.EmptySnapshot().Pattern(item.Of)
		if err != nil {
			return operation.WithField(fmt.Sprintf("items[%d].of", i), err)
		}
		item.Of = of.String()
		v.Items = append(v.Items, record.VirtualItem(item))
	}
	return v.Validate()
}

func putVirtualDocument(p *objects.Planner, d *objects.Document, old *objects.Stored) error {
	return p.Run(adminapi.OpPutVirtual, &adminapi.PutVirtualRequest{WriteOptions: old.IfMatch(), Name: d.Name, VirtualSpec: *d.Value.(*adminapi.VirtualSpec)})
}
