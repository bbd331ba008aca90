package objects

import (
	"bytes"
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// WriteIfChanged is like write, but returns the receipt of the current revision if command would store
// the same settings. A new revision of an upstream or a guardrail cancels its approvals.
func WriteIfChanged(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, r any, command fsm.Command) (adminapi.Receipt, adminapi.Info, error) {
	if o.IfMatch == 0 || o.NewRevision || DocumentPlanOf(c) != nil { // a plan omits unchanged objects itself
		return c.Write(ctx, o, r, command)
	}
	view, read, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return adminapi.Receipt{}, read, err
	}
	updated, same := alreadyStored(view, command)
	view.Close()
	if !same {
		return c.Write(ctx, o, r, command)
	}
	_, err = c.CheckOwners(ctx, o, command)
	return adminapi.Receipt{Revision: o.IfMatch, Time: adminapi.TimeAt(updated)}, adminapi.Info{Index: read.Index, Timeline: read.Timeline, Revision: o.IfMatch}, err
}

// alreadyStored reports whether view has the record of command at the revision that command expects.
func alreadyStored(view *fsm.View, command fsm.Command) (updated record.LogTime, same bool) {
	switch put := command.(type) {
	case *fsm.PutUpstream:
		old, err := view.Upstream(0, put.Upstream.Alias)
		return old.Updated, err == nil && old.Revision == put.IfRevision && operation.SameSettings(&old, &put.Upstream)
	case *fsm.PutObject:
		old, err := view.Object(0, record.KindByID(put.Object.Kind), put.Object.Name)
		return old.Updated, err == nil && old.Revision == put.IfRevision && bytes.Equal(old.Spec, put.Object.Spec)
	}
	return 0, false
}
