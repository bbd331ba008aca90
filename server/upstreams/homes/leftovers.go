package homes

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A CopyQuery selects among the owners of whom a node has something that it does not serve. An empty field selects all.
type CopyQuery struct {
	User  record.Principal `cbor:"1,keyasint,omitzero"`
	Owner string           `cbor:"2,keyasint,omitempty"`
	After string           `cbor:"3,keyasint,omitempty"` // see Report.NextCopy

	Markers bool `cbor:"4,keyasint,omitempty"` // also select the owners who have only a marker or a cache
}

// A Leftover describes what a node has of an owner, and does not serve.
type Leftover struct {
	ID       record.FilesID `cbor:"1,keyasint"`
	Unused   bool           `cbor:"2,keyasint,omitempty"` // it is in Report.Unused
	SetAside string         `cbor:"3,keyasint,omitempty"` // the directory that ends in .moved, if it exists
	Served   bool           `cbor:"4,keyasint,omitempty"` // the node also serves the owner's home, or is receiving it
}

// An Inspection describes what a node has of files that an administrator may have copied there.
type Inspection struct {
	HasHome bool `cbor:"1,keyasint,omitempty"` // the home has files, which are not those of a transfer
	Paths   Size `cbor:"2,keyasint,omitzero"`  // of the paths outside the home
}

// reportCopies returns up to maxReported copies of an upstream, or of all upstreams if alias is empty.
func (s *Store) reportCopies(ctx context.Context, alias string, q *CopyQuery) (r Report, err error) {
	if s.c.Dir == "" {
		return r, nil
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return r, err
	}
	defer view.Close()
	markers, _ := fs.Glob(os.DirFS(filepath.Join(s.c.Dir, "files")), "*/*"+markerSuffix) // the pattern is valid
	last := ""
	for _, name := range markers {
		var k key
		k.alias, k.owner, _ = strings.Cut(strings.TrimSuffix(name, markerSuffix), "/")
		position := k.alias + " " + k.owner // sorts like the markers
		otherAlias := alias != "" && alias != k.alias
		otherOwner := q.Owner != "" && q.Owner != k.owner
		if otherAlias || otherOwner || position <= q.After {
			continue
		}
		if len(r.Copies) == maxReported {
			r.NextCopy = last
			break
		}
		c, selected, err := s.leftoverOf(view, k, q)
		if err != nil {
			return r, err
		}
		if selected {
			r.Copies = append(r.Copies, c)
			last = position
		}
	}
	return r, nil
}

// leftoverOf describes the files k, and reports whether q selects them.
func (s *Store) leftoverOf(view *fsm.View, k key, q *CopyQuery) (c Leftover, selected bool, err error) {
	f, err := view.Files(0, k.alias, k.owner)
	if err != nil {
		return c, false, err
	}
	home := filepath.Join(s.c.Dir, "files", k.alias, k.owner)
	m, err := readMarker(home)
	if err != nil || m.Version == 0 {
		return c, false, err
	}
	if q.User != (record.Principal{}) && q.User != m.User {
		return c, false, nil
	}
	c.ID = record.FilesID{Alias: k.alias, User: m.User, Holder: m.Holder}
	if exists(home + movedSuffix) {
		c.SetAside = home + movedSuffix
	}
	if f.Node == s.c.Self || f.Transfer.To == s.c.Self {
		c.Served = true
		return c, c.SetAside != "", nil
	}
	s.mu.Lock()
	_, c.Unused = s.unused[k]
	s.mu.Unlock()
	return c, q.Markers || c.Unused || c.SetAside != "", nil
}

// inspect describes this node's copy of f. It fails like markerFor.
func (s *Store) inspect(ctx context.Context, f *record.Files) (found Inspection, err error) {
	if err := f.Validate(); err != nil {
		return found, err
	}
	needed, err := s.markerFor(ctx, f)
	if err != nil {
		return found, err
	}
	found.Paths.Paths = needed.Paths
	if err := found.Paths.addPaths(ctx); err != nil {
		return found, err
	}

	s.disk.acquire()
	defer s.disk.release()
	if err := s.settle(ctx, f.ID); err != nil { // a copy that is to be deleted must not count
		return found, err
	}
	m, err := readMarker(s.path(f.ID))
	if err != nil {
		return found, err
	}
	found.HasHome = m.Incoming.Transfer.IsZero() && hasFiles(s.path(f.ID))
	return found, nil
}
