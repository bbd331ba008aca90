package homes

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// Suffixes of the files next to a home.
const (
	markerSuffix = ".json"
	movedSuffix  = ".moved"
	cacheSuffix  = ".cache"
	readySuffix  = ".ready"
)

// Versions of a marker. A node writes the lowest version that has the marker's fields.
const (
	markerVersion       = 1
	latestMarkerVersion = 2
)

// A marker describes the files of one owner on this node. The zero value stands for a missing marker.
type marker struct {
	Version int              `json:"version"`
	User    record.Principal `json:"user,omitzero"`
	Created record.LogTime   `json:"created"`
	Paths   []string         `json:"paths,omitempty"` // that the server needs
	Written bool             `json:"written,omitempty"`

	Holder    record.Holder  `json:"holder,omitzero"`
	FirstUsed record.LogTime `json:"first_used,omitempty"` // see record.Files

	Received record.LogTime `json:"received,omitempty"` // when a transfer brought the home to this node
	Incoming incomingMark   `json:"incoming,omitzero"`
	Archived archivedMark   `json:"archived,omitzero"`
	Restored restoredMark   `json:"restored,omitzero"`
}

// A restoredMark records the last time that a home was extracted from an archive. It moves with the home.
type restoredMark struct {
	From record.LogTime `json:"from" cbor:"1,keyasint,omitempty"` // when that archive was copied
	At   record.LogTime `json:"at" cbor:"2,keyasint,omitempty"`
}

// predatesArchive reports whether a restore of the cluster has chosen an archive with writes that the home never had.
// That happens if an earlier restore, to an earlier point, has brought the home back.
func (m *marker) predatesArchive(f *record.Files) bool {
	isBetween := m.Restored.From < f.Archive.At && f.Archive.At < m.Restored.At
	return isBetween && !f.Recovered.IsZero() && !f.Recovered.Uncertain
}

// An incomingMark names the transfer of a received home, until this node knows its outcome.
type incomingMark struct {
	Transfer record.ID       `json:"transfer"`
	Index    uint64          `json:"index"` // of the entry that has begun the transfer
	Timeline record.Timeline `json:"timeline"`
}

// An archivedMark names the archive that has the contents of a home for as long as the home has the fingerprint.
type archivedMark struct {
	ID          record.ID `json:"id"`
	Fingerprint string    `json:"fingerprint"`
}

// createdOr returns when the home was created, or bound if it has no marker.
func (m *marker) createdOr(bound record.LogTime) record.LogTime {
	if m.Version == 0 {
		return bound
	}
	return m.Created
}

// namesHolder reports whether the home was created for a known holder, which needs cluster version 9.
func (m *marker) namesHolder() bool { return !m.Holder.IsZero() || m.FirstUsed != 0 }

// readMarker reads the marker of the given home.
func readMarker(home string) (marker, error) {
	data, err := os.ReadFile(home + markerSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return marker{}, nil
	} else if err != nil {
		return marker{}, err
	}
	m, err := parseMarker(data)
	if err != nil {
		return marker{}, fmt.Errorf("cannot read %s: %w", home+markerSuffix, err)
	}
	return m, nil
}

func parseMarker(data []byte) (marker, error) {
	var m marker
	if err := json.Unmarshal(data, &m); err != nil {
		return m, err
	}
	if m.Version != markerVersion && m.Version != latestMarkerVersion {
		return m, fmt.Errorf("it has version %d, but this binary supports up to %d", m.Version, latestMarkerVersion)
	}
	return m, nil
}

func (m marker) write(home string) error {
	m.Version = markerVersion
	if m.namesHolder() || m.Received != 0 || !m.Archived.ID.IsZero() {
		m.Version = latestMarkerVersion
	}
	data, _ := json.Marshal(m) // cannot fail
	if err := durable.MkdirAll(durable.OS, filepath.Dir(home), 0o700); err != nil {
		return err
	}
	return durable.Replace(home+markerSuffix, append(data, '\n'), durable.Options{})
}

// exists reports whether path exists. It returns true if that is unknown.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// maxEmptyDirs is the number of directories from which a home counts as having files, to limit the work for each call.
const maxEmptyDirs = 256

// hasFiles reports whether a home has anything other than directories, pipes and sockets.
func hasFiles(home string) (found bool) {
	seen := 0
	_ = filepath.WalkDir(home+"/", func(_ string, entry fs.DirEntry, err error) error { // the slash follows a link to another disk
		if seen++; err != nil {
			found = !errors.Is(err, fs.ErrNotExist)
		} else {
			found = entry.Type().IsRegular() || entry.Type() == fs.ModeSymlink || seen > maxEmptyDirs
		}
		if found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}
