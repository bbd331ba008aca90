package homearchive

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// A Marker records that a timeline has discarded an owner's home. It is the name of an empty object. It outlasts the
// record, which names the user, and distinguishes a discarded archive from a lost archive.
type Marker struct {
	Timeline record.Timeline
	At       record.LogTime
	Date     record.LogTime // of At, because timelines can have different clock offsets
}

func (m Marker) String() string {
	return fmt.Sprintf("%s_%d_%d", m.Timeline, uint64(m.At), uint64(m.Date))
}

func parseMarker(name string) (Marker, bool) {
	parts := strings.Split(name, "_")
	if len(parts) != 3 {
		return Marker{}, false
	}
	timeline, err := record.ParseTimeline(parts[0])
	if err != nil {
		return Marker{}, false
	}
	at, err := strconv.ParseUint(parts[1], 10, 64)
	if err != nil {
		return Marker{}, false
	}
	date, err := strconv.ParseUint(parts[2], 10, 64)
	if err != nil {
		return Marker{}, false
	}
	return Marker{Timeline: timeline, At: record.LogTime(at), Date: record.LogTime(date)}, true
}

// markerPrefix begins the names of the discard markers.
func (o Objects) markerPrefix() string { return "v1/" + o.Cluster.String() + "/discarded/" }

// Dir returns the directory that has the archives of id.
func (o Objects) Dir(id record.FilesID) string { return o.prefix() + homeDir(id.Alias, id.Owner()) }

// MarkDiscarded stores a marker for the owner id. It can be repeated.
func (o Objects) MarkDiscarded(ctx context.Context, id record.FilesID, marker Marker) error {
	name := o.markerPrefix() + homeDir(id.Alias, id.Owner()) + marker.String()
	err := o.Store.Put(ctx, name, strings.NewReader(""), blob.IfAbsent)
	if fault.Of(err) == fault.Conflict {
		return nil
	}
	return err
}

// Markers returns the discards of an owner's homes after a log time, on all timelines.
func (o Objects) Markers(ctx context.Context, alias, owner string, after record.LogTime) ([]Marker, error) {
	dir := o.markerPrefix() + homeDir(alias, owner)
	var markers []Marker
	for object, err := range o.Store.List(ctx, dir, "") {
		if err != nil {
			return nil, err
		}
		marker, ok := parseMarker(strings.TrimPrefix(object.Name, dir))
		if ok && marker.At > after {
			markers = append(markers, marker)
		}
	}
	return markers, nil
}

// A StoredArchive is an archive in a listing of the destination.
type StoredArchive struct {
	Ref
	Name   string // as in snapshot.HomeArchive
	Stored time.Time
}

// parseListed returns false for an object that is not an archive.
func (o Objects) parseListed(object blob.Info) (StoredArchive, bool) {
	name := strings.TrimPrefix(object.Name, o.prefix())
	ref, ok := ParseRef(name)
	return StoredArchive{Ref: ref, Name: name, Stored: object.Modified}, ok
}

// NeededBy returns the other timelines on which a running cluster can need an archive.
type NeededBy func(StoredArchive) []record.Timeline

// DeleteDiscarded deletes the archives of the homes that the owner of f had before f.Discarded. It spares the archives
// that another timeline needs, unless that timeline has discarded the home too, and returns those timelines. It can be
// repeated.
func (o Objects) DeleteDiscarded(ctx context.Context, f *record.Files, neededBy NeededBy) (map[record.Timeline]bool, error) {
	markers, err := o.Markers(ctx, f.ID.Alias, f.ID.Owner(), 0)
	if err != nil {
		return nil, err
	}
	sparedFor := make(map[record.Timeline]bool)
	for object, err := range o.Store.List(ctx, o.Dir(f.ID), "") {
		if err != nil {
			return nil, err
		}
		archive, ok := o.parseListed(object)
		ofLaterHome := archive.Created >= f.Discarded || archive.ID == f.Archive.ID
		if !ok || ofLaterHome {
			continue
		}
		spared := false
		for _, timeline := range neededBy(archive) {
			discardsIt := func(m Marker) bool { return m.Timeline == timeline && m.At > archive.Created }
			if !slices.ContainsFunc(markers, discardsIt) {
				sparedFor[timeline] = true
				spared = true
			}
		}
		if spared {
			continue
		}
		if err := o.Store.Delete(ctx, object.Name); err != nil {
			return nil, err
		}
		if err := failpoint.Eval("homearchive/deleted"); err != nil {
			return nil, err
		}
	}
	return sparedFor, nil
}
