package homearchive

import (
	"cmp"
	"context"
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/server/upstreams/homes/hometar"
	"github.com/mcpraft/mcpraft/snapshot"
)

// CheckSizes calls report for each archive in list. damage is nil if the archive exists and has its size. CheckSizes
// compares the list with one listing, because a request for each of 100,000 homes would take an hour.
func (o Objects) CheckSizes(ctx context.Context, list snapshot.HomeArchives, report func(archive snapshot.HomeArchive, damage error) error) error {
	next, stop := iter.Pull2(o.Store.List(ctx, o.prefix(), ""))
	defer stop()
	listed, listErr, more := next()
	for archive, err := range list {
		if err != nil {
			return err
		}
		name := o.prefix() + archive.Name
		for more && listErr == nil && listed.Name < name {
			listed, listErr, more = next()
		}
		if listErr != nil {
			return listErr
		}
		var damage error
		if listed.Name != name || listed.Size != archive.Size {
			damage = o.checkSize(ctx, name, archive.Size) // the listing can be stale
		}
		if damage != nil && fault.Of(damage) != fault.Integrity {
			return damage
		}
		if err := report(archive, damage); err != nil {
			return err
		}
	}
	return nil
}

func (o Objects) checkSize(ctx context.Context, name string, size int64) error {
	object, err := o.Store.Stat(ctx, name)
	if fault.Of(err) == fault.NotFound {
		return fault.New(fault.Integrity, "%s is missing", name)
	}
	if err != nil {
		return err
	}
	if object.Size != size {
		return fault.New(fault.Integrity, "%s has %d bytes, not %d", name, object.Size, size)
	}
	return nil
}

// Verify reads f.Archive as a restore does. It returns an Integrity error if the archive is damaged or missing. Any
// other error is inconclusive.
func (o Objects) Verify(ctx context.Context, f *record.Files) error {
	watched := &blob.Watched{Store: o.Store}
	o.Store = watched
	err := o.read(ctx, f)
	if err == nil {
		return nil
	}
	if failure := cmp.Or(ctx.Err(), watched.Failure()); failure != nil {
		return failure
	}
	return fault.New(fault.Integrity, "%s: %v", o.Name(f), err)
}

func (o Objects) read(ctx context.Context, f *record.Files) error {
	stream, err := o.Open(ctx, f)
	if err != nil {
		return err
	}
	defer stream.Close()
	return hometar.Verify(ctx, stream, hometar.Size{Bytes: f.Archive.Bytes, Files: f.Archive.Files})
}
