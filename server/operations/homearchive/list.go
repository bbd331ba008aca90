package homearchive

import (
	"crypto/rand"
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/snapshot"
)

// Entry returns f.Archive as a backup lists it.
func (o Objects) Entry(f *record.Files) snapshot.HomeArchive {
	name := strings.TrimPrefix(o.Name(f), o.prefix())
	return snapshot.HomeArchive{Name: name, Size: f.Archive.Stored, Copied: f.Archive.At}
}

// NamedBy returns the archives that a state names.
func (o Objects) NamedBy(view *fsm.View) snapshot.HomeArchives {
	return func(yield func(snapshot.HomeArchive, error) bool) {
		for f, err := range view.AllFiles(0, "", "") {
			if err != nil {
				yield(snapshot.HomeArchive{}, err)
				return
			}
			if !f.Archive.ID.IsZero() && !yield(o.Entry(&f), nil) {
				return
			}
		}
	}
}

// A Ref holds the parts of an archive's name.
type Ref struct {
	Alias   string
	Owner   string
	Created record.LogTime // of the home
	ID      record.ID
}

// newArchiveID returns an ID that begins with the timeline that stores the archive. The rest is random.
func newArchiveID(timeline record.Timeline) record.ID {
	var id record.ID
	binary.BigEndian.PutUint32(id[0:], timeline.Number)
	binary.BigEndian.PutUint32(id[4:], timeline.Salt)
	rand.Read(id[8:])
	return id
}

// Timeline returns the timeline that has stored the archive.
func (r Ref) Timeline() record.Timeline {
	return record.Timeline{Number: binary.BigEndian.Uint32(r.ID[0:]), Salt: binary.BigEndian.Uint32(r.ID[4:])}
}

// ParseRef parses the name in a snapshot.HomeArchive. It returns false for an object that is not an archive.
func ParseRef(name string) (Ref, bool) {
	stem, isArchive := strings.CutSuffix(name, ".home")
	parts := strings.Split(stem, "/")
	if !isArchive || len(parts) != 3 {
		return Ref{}, false
	}
	createdText, idText, _ := strings.Cut(parts[2], "-")
	created, err := strconv.ParseUint(createdText, 10, 64)
	if err != nil {
		return Ref{}, false
	}
	id, err := record.ParseID(idText)
	if err != nil {
		return Ref{}, false
	}
	return Ref{Alias: parts[0], Owner: parts[1], Created: record.LogTime(created), ID: id}, true
}

// homeDir returns the directory of an owner's archives and discard markers, relative to their prefixes.
func homeDir(alias, owner string) string { return alias + "/" + owner + "/" }
