package consequences

import (
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// compareTools adds the tools that clients lose, and the hidden tools that they gain. It applies the hiding
// rules and the virtual servers of both states to the current listings.
func (c *comparison) compareTools() error {
	if !c.changesAny(record.KindUpstream, record.KindVirtual, record.KindHiddenTools) {
		return nil
	}
	current, _ := c.Names.Catalog.Current(c.Ctx) // a stale catalog is sufficient
	before, err := snapshotOf(c.Base, current.All)
	if err != nil {
		return err
	}
	after, err := snapshotOf(c.after, current.All)
	if err != nil {
		return err
	}
	for _, object := range c.changes {
		switch {
		case object.before == nil:
		case object.Kind == record.KindUpstream:
			if err := c.compareUpstreamTools(object, before); err != nil {
				return err
			}
		case object.Kind == record.KindVirtual:
			c.compareVirtualTools(object, before, after)
		case object.Kind == record.KindHiddenTools:
			c.compareHiddenTools(object, before, after)
		}
	}
	return nil
}

func snapshotOf(view *fsm.View, listed *catalog.View) (*catalog.Snapshot, error) {
	hidden, err := view.HiddenTools(0)
	if err != nil {
		return nil, err
	}
	var virtuals []record.Virtual
	for virtual, err := range view.Virtuals(0, "") {
		if err != nil {
			return nil, err
		}
		virtuals = append(virtuals, virtual)
	}
	return catalog.NewSnapshot(listed, &hidden, virtuals, nil), nil
}

func (c *comparison) compareUpstreamTools(object *change, snapshot *catalog.Snapshot) error {
	before := objects.RecordOf[record.Upstream](object.before)
	after := objects.RecordOf[record.Upstream](object.after)
	if before.Disabled && object.readable {
		return nil
	}
	if object.after != nil && !after.Disabled {
		return c.compareOperations(object, before, after)
	}
	var served []*catalog.Item
	if slice, ok := snapshot.Shown.Slice(object.Name); ok {
		served = slice.Items(catalog.Tool)
	}
	c.loseServer(object, "server", c.visibleTools(served))
	return nil
}

// compareOperations adds the tools that a REST API loses. Only the next listing of an MCP server shows its tools.
func (c *comparison) compareOperations(object *change, before, after *record.Upstream) error {
	isREST := before.Transport == record.TransportREST && after.Transport == record.TransportREST
	if !isREST || !object.readable || after.Operations == before.Operations {
		return nil
	}
	old, err := c.Base.Operations(0, before)
	if err != nil {
		return err
	}
	next, err := c.after.Operations(0, after)
	if err != nil {
		return err
	}
	retained := make(map[string]bool)
	for _, operation := range next {
		retained[operation.Name] = true
	}
	var lost items
	for _, operation := range old {
		if !retained[operation.Name] {
			lost.addName(operation.Name)
		}
	}
	c.loseTools(object, "server", lost)
	return nil
}

func (c *comparison) compareVirtualTools(object *change, before, after *catalog.Snapshot) {
	old, _ := before.Virtual(object.Name)
	next, _ := after.Virtual(object.Name)
	var lost items
	if object.readable {
		lost = c.visibleTools(missingTools(old, next))
	}
	if object.after == nil {
		c.loseServer(object, "virtual server", lost)
	} else {
		c.loseTools(object, "virtual server", lost)
	}
}

func (c *comparison) compareHiddenTools(object *change, before, after *catalog.Snapshot) {
	lost := c.visibleTools(missingTools(before.Shown, after.Shown))
	if lost.count > 0 {
		c.addItems(adminapi.EffectToolsLost, object.ObjectID, lost, "clients lose %s", lost.counted("tool"))
	}
	gained := c.visibleTools(missingTools(after.Shown, before.Shown))
	if gained.count > 0 {
		c.addItems(adminapi.EffectWeakened, object.ObjectID, gained, "clients can use %s again", gained.counted("hidden tool"))
	}
}

// loseServer adds the loss of a whole server, whose tools can be unknown.
func (c *comparison) loseServer(object *change, noun string, lost items) {
	if lost.count == 0 {
		c.add(adminapi.EffectToolsLost, object.ObjectID, "clients lose access to %s %s", noun, object.Name)
		return
	}
	c.addItems(adminapi.EffectToolsLost, object.ObjectID, lost, "clients lose access to %s %s and its %s", noun, object.Name, lost.counted("tool"))
}

func (c *comparison) loseTools(object *change, noun string, lost items) {
	if lost.count > 0 {
		c.addItems(adminapi.EffectToolsLost, object.ObjectID, lost, "clients lose %s of %s %s", lost.counted("tool"), noun, object.Name)
	}
}

// missingTools returns the tools of old whose names next lacks.
func missingTools(old, next *catalog.View) (missing []*catalog.Item) {
	retained := make(map[string]bool)
	for _, tool := range next.Items(catalog.Tool) {
		retained[tool.Public] = true
	}
	for _, tool := range old.Items(catalog.Tool) {
		if !retained[tool.Public] {
			missing = append(missing, tool)
		}
	}
	return missing
}

// visibleTools counts and lists the tools that the caller sees as an administrator.
func (c *comparison) visibleTools(tools []*catalog.Item) (visible items) {
	for _, tool := range tools {
		if c.Call.Inspects(record.Pattern{What: record.PatternTool, Server: tool.Alias, Name: tool.Name}) {
			visible.addName(tool.Public)
		}
	}
	return visible
}
