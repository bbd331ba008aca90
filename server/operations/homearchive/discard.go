package homearchive

import (
	"context"
	"io"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// markerPrefix begins the names of the discard markers. A marker is an empty object that has the log time of a discard
// in its name. It outlasts the record, which names the user, and distinguishes a discarded archive from a lost archive.
func (o Objects) markerPrefix() string { return "v1/" + o.Cluster.String() + "/discarded/" }

// Dir returns the directory that has the archives of id.
func (o Objects) Dir(id record.FilesID) string { return o.prefix() + homeDir(id.Alias, id.Owner()) }

// DeleteDiscarded deletes the archives of the homes that the owner of f had before f.Discarded. It can be repeated.
func (o Objects) DeleteDiscarded(ctx context.Context, f *record.Files) error {
	marker := o.markerPrefix() + homeDir(f.ID.Alias, f.ID.Owner()) + strconv.FormatUint(uint64(f.Discarded), 10)
	err := o.Store.Put(ctx, marker, strings.NewReader(""), blob.IfAbsent)
	if err != nil && fault.Of(err) != fault.Conflict {
		return err
	}
	for object, err := range o.Store.List(ctx, o.Dir(f.ID), "") {
		if err != nil {
			return err
		}
		ref, ok := ParseRef(strings.TrimPrefix(object.Name, o.prefix()))
		ofLaterHome := ref.Created >= f.Discarded || ref.ID == f.Archive.ID
		if !ok || ofLaterHome {
			continue
		}
		if err := o.Store.Delete(ctx, object.Name); err != nil {
			return err
		}
		if err := failpoint.Eval("homearchive/deleted"); err != nil {
			return err
		}
	}
	return nil
}

// Discarded reports whether an owner's home was discarded after the log time at which it was copied.
func (o Objects) Discarded(ctx context.Context, alias, owner string, copied record.LogTime) (bool, error) {
	dir := o.markerPrefix() + homeDir(alias, owner)
	for marker, err := range o.Store.List(ctx, dir, "") {
		if err != nil {
			return false, err
		}
		at, err := strconv.ParseUint(strings.TrimPrefix(marker.Name, dir), 10, 64)
		if err == nil && record.LogTime(at) > copied {
			return true, nil
		}
	}
	return false, nil
}

// OpenUnlessDiscarded is like Open, but returns NotFound for the archive of a discarded home. A restored state can name
// such an archive, and the destination can have retained it.
func (o Objects) OpenUnlessDiscarded(ctx context.Context, f *record.Files) (io.ReadCloser, error) {
	discarded, err := o.Discarded(ctx, f.ID.Alias, f.ID.Owner(), f.Archive.At)
	if err != nil {
		return nil, err
	}
	if discarded {
		return nil, fault.New(fault.NotFound, "the home was discarded after this archive was stored").
			WithHint("to start with an empty home, run: mcpraft upstreams files %s --id %s --discard", f.ID.Alias, f.ID.Owner())
	}
	return o.Open(ctx, f)
}
