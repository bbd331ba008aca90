package sessions

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func register(ctx context.Context, c *operation.Call, r *adminapi.RegisterRequest) (adminapi.Receipt, adminapi.Info, error) {
	typ, err := record.ParseEntryType(r.Type)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	return c.Write(ctx, r.WriteOptions, r, &fsm.RegisterEntry{
		Entry: record.Entry{
			Type:      typ,
			Key:       r.Key,
			Metadata:  r.Metadata,
			OwnerNode: r.OwnerNode,
			Location:  r.Location,
			Principal: c.Caller.Principal,
		},
		IfRevision: r.IfMatch,
	})
}

func unregister(ctx context.Context, c *operation.Call, r *adminapi.UnregisterRequest) (adminapi.Receipt, adminapi.Info, error) {
	typ, err := record.ParseEntryType(r.Type)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	return c.WriteUnversioned(ctx, r.WriteOptions, r, &fsm.UnregisterEntry{Type: typ, Key: r.Key, IfRevision: r.IfMatch})
}

func whereIs(ctx context.Context, c *operation.Call, r *adminapi.WhereIsRequest) (adminapi.Entry, adminapi.Info, error) {
	typ, err := record.ParseEntryType(r.Type)
	if err != nil {
		return adminapi.Entry{}, adminapi.Info{}, err
	}
	if r.Key == "" || len(r.Key) > record.MaxKey {
		return adminapi.Entry{}, adminapi.Info{}, fault.InvalidField("key", "it has %d bytes, must have 1 to %d", len(r.Key), record.MaxKey)
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return adminapi.Entry{}, info, err
	}
	defer view.Close()
	entry, err := view.WhereIs(0, typ, r.Key)
	if err != nil {
		return adminapi.Entry{}, info, err
	}
	info.Revision = entry.Revision
	return entryOf(&entry), info, nil
}

func (h *Handlers) entries(ctx context.Context, c *operation.Call, r *adminapi.EntriesRequest) (adminapi.Page[adminapi.Entry], adminapi.Info, error) {
	var none adminapi.Page[adminapi.Entry]
	typ, err := record.ParseEntryType(r.Type)
	if err != nil {
		return none, adminapi.Info{}, err
	}
	limit, skip, err := window(r)
	if err != nil {
		return none, adminapi.Info{}, err
	}
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Bounded)
	if err != nil {
		return none, info, err
	}
	defer view.Close()
	if typ == record.TypeSession {
		page, err := h.sessionEntries(ctx, c, view, r, limit, skip)
		return page, info, err
	}
	page, err := operation.Collect(ctx, c, view.Entries(0, typ, r.Prefix, r.After), limit, skip, entryListing)
	return page, info, err
}

// window returns the page size and the number of entries to skip for r.
func window(r *adminapi.EntriesRequest) (limit, skip int, err error) {
	limit, err = operation.PageLimit(r.Limit)
	if err != nil {
		return 0, 0, err
	}
	switch {
	case r.Page > 0 && r.After != "":
		return 0, 0, fault.New(fault.Invalid, "after cannot be used with page").
			WithHint("to page through a list, set after to the next value of the previous response")
	case r.Page > 1 && (r.Page-1) > uint64(maxPageSkip/limit):
		return 0, 0, fault.New(fault.Invalid, "page %d with limit %d skips more than %d entries", r.Page, limit, maxPageSkip).
			WithHint("to page through a long list, set after to the next value of the previous response")
	case r.Page > 1:
		skip = int(r.Page-1) * limit
	}
	return limit, skip, nil
}

// sessionEntries lists the entries of type session: manually registered entries, and live sessions,
// whose keys are replaced with hashes.
func (h *Handlers) sessionEntries(ctx context.Context, c *operation.Call, view *fsm.View, r *adminapi.EntriesRequest, limit, skip int) (adminapi.Page[adminapi.Entry], error) {
	after := r.After
	if id, ok, err := h.sessionAfter(ctx, view, after); err != nil {
		return adminapi.Page[adminapi.Entry]{}, err
	} else if ok {
		after = id
	}
	var failed error
	l := entryListing
	l.On = func(*record.Entry) record.Pattern { // the keys are secrets
		return record.Pattern{What: record.PatternEntry, Name: r.Type + "/", Prefix: true}
	}
	l.Show = func(e *record.Entry) adminapi.Entry {
		wire := entryOf(e)
		secret, err := isSession(view, e.Key)
		if err != nil {
			failed = err
		}
		if secret {
			wire.Key = h.cursors.hash(e.Key)
		}
		return wire
	}
	page, err := operation.Collect(ctx, c, view.Entries(0, record.TypeSession, r.Prefix, after), limit, skip, l)
	if err == nil {
		err = failed
	}
	if err != nil {
		return adminapi.Page[adminapi.Entry]{}, err
	}
	if page.Next != "" {
		page.Next = page.Items[len(page.Items)-1].Key
	}
	return page, nil
}

func isSession(view *fsm.View, id string) (bool, error) {
	_, err := view.Session(0, id)
	if fault.Of(err) == fault.NotFound {
		return false, nil
	}
	return err == nil, err
}

var entryListing = operation.Listing[record.Entry, adminapi.Entry]{
	Size: entrySize,
	Show: entryOf,
	Key:  func(e *record.Entry) string { return e.Key },
	On: func(e *record.Entry) record.Pattern {
		return record.Pattern{What: record.PatternEntry, Name: e.Type.String() + "/" + e.Key}
	},
}

func entrySize(e *record.Entry) int {
	return 256 + len(e.Key) + len(e.Location) + len(e.Principal.Issuer) + len(e.Principal.Subject) + operation.MetadataSize(e.Metadata)
}

func entryOf(e *record.Entry) adminapi.Entry {
	return adminapi.Entry{
		Type:      e.Type.String(),
		Key:       e.Key,
		Metadata:  e.Metadata,
		OwnerNode: e.OwnerNode,
		Location:  e.Location,
		Created:   adminapi.TimeOf(e.Created.Time()),
		Updated:   adminapi.TimeOf(e.Updated.Time()),
		Revision:  e.Revision,
		Principal: adminapi.Principal(e.Principal),
	}
}
