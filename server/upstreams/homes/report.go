package homes

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

const (
	maxReported    = 1000 // entries in each list of a Report
	measureTimeout = 2 * time.Second
)

var opQuery = peer.Op[Query, Report](peerop.UpstreamFiles)

// A Query asks a node about its files (docs/format/files.md).
type Query struct {
	Alias    string `cbor:"1,keyasint,omitempty"` // "" means all upstreams
	MinIndex uint64 `cbor:"2,keyasint,omitempty"` // the node applies this entry first
	Scan     bool   `cbor:"3,keyasint,omitempty"` // the node acts on moves and discards first

	Accept  *record.Files `cbor:"4,keyasint,omitempty"` // the node must have a copy, which it can use from then on
	Measure []string      `cbor:"5,keyasint,omitempty"` // owners
	Unused  bool          `cbor:"6,keyasint,omitempty"` // the report lists the unused copies

	Holds *record.FilesID `cbor:"7,keyasint,omitempty"` // the report states only whether the node has this home

	Inspect    *record.Files `cbor:"12,keyasint,omitempty"` // the report has only the Inspection of these files
	Copies     *CopyQuery    `cbor:"13,keyasint,omitempty"` // the report has only the matching copies
	KeepHolder bool          `cbor:"14,keyasint,omitempty"` // Accept does not pass the home to a later holder of its user's ID

	DiscardSetAside *record.FilesID `cbor:"15,keyasint,omitempty"` // the node only deletes the copies that it has set aside
}

// A Report is the response to a Query.
type Report struct {
	Dir     string `cbor:"1,keyasint,omitempty"` // holds ALIAS/OWNER
	Leaving bool   `cbor:"2,keyasint,omitempty"` // the node starts no process

	Missing []string        `cbor:"3,keyasint,omitempty"` // results of fsm.FilesKey
	Unused  []record.Files  `cbor:"4,keyasint,omitempty"` // as of the last scan
	Sizes   map[string]Size `cbor:"5,keyasint,omitempty"` // by owner; omits those that took too long

	Holds bool `cbor:"6,keyasint,omitempty"`

	Inspection Inspection `cbor:"12,keyasint,omitzero"`
	Copies     []Leftover `cbor:"13,keyasint,omitempty"`
	NextCopy   string     `cbor:"14,keyasint,omitempty"` // the CopyQuery.After of the next page; "" after the last
	ScanError  string     `cbor:"15,keyasint,omitempty"` // the node can have files that it has not bound or reported

	Returns []Return `cbor:"18,keyasint,omitempty"`
}

// A Size summarizes the regular files of one owner.
type Size struct {
	Bytes    int64 `cbor:"1,keyasint,omitempty"`
	Modified int64 `cbor:"2,keyasint,omitempty"` // the latest, in Unix seconds

	Paths []string `cbor:"3,keyasint,omitempty"` // outside the home, as this node names them
}

// Query sends q to a node, which can be this node.
func (s *Store) Query(ctx context.Context, node string, q Query) (Report, error) {
	if node == s.c.Self {
		return s.report(ctx, q)
	}
	return opQuery.Call(ctx, s.node, node, q)
}

func (s *Store) report(ctx context.Context, q Query) (r Report, err error) {
	if q.Holds != nil {
		return Report{Holds: s.holds(*q.Holds)}, nil
	}
	if q.DiscardSetAside != nil {
		return r, s.discardSetAside(*q.DiscardSetAside)
	}
	if q.MinIndex != 0 {
		if err := s.catchUp(ctx, q.MinIndex, key{q.Alias, record.SharedFiles}); err != nil {
			return r, err
		}
	}
	if q.Scan {
		if err := s.scan(ctx); err != nil { // Run tries again
			r.ScanError, _, _ = strings.Cut(fmt.Sprint(err), "\n") // the first of many
		}
	}
	if q.Accept != nil {
		if err := s.accept(ctx, q.Accept, q.KeepHolder); err != nil {
			return r, err
		}
	}
	if q.Inspect != nil {
		r.Inspection, err = s.inspect(ctx, q.Inspect)
		return r, err
	}
	if q.Copies != nil {
		return s.reportCopies(ctx, q.Alias, q.Copies)
	}

	r.Dir = filepath.Join(s.c.Dir, "files")
	r.Leaving = s.leaving()
	r.Sizes = make(map[string]Size)
	r.Returns = s.returns.report()
	r.Missing, err = s.missingFiles(ctx, q.Alias)
	if err != nil {
		return r, err
	}
	if q.Unused {
		r.Unused = s.unusedCopies(q.Alias)
	}
	owners := slices.Clone(q.Measure)
	for _, f := range r.Unused {
		if f.ID.Alias == q.Alias {
			owners = append(owners, f.ID.Owner())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	for _, owner := range owners {
		if size, err := measure(ctx, filepath.Join(r.Dir, q.Alias, owner)); err == nil {
			r.Sizes[owner] = size
		}
	}
	return r, nil
}

// missingFiles returns Report.Missing.
func (s *Store) missingFiles(ctx context.Context, alias string) (keys []string, err error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for f, err := range view.AllFiles(0, alias, "") {
		if err != nil {
			return nil, err
		}
		var c process.Command
		if len(f.Paths) > 0 {
			_, c = s.upstream(ctx, f.ID.Alias)
		}
		if len(keys) < maxReported && s.missing(f, &c) != "" {
			keys = append(keys, fsm.FilesKey(f.ID.Alias, f.ID.Owner()))
		}
	}
	return keys, nil
}

// unusedCopies returns Report.Unused.
func (s *Store) unusedCopies(alias string) []record.Files {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := slices.SortedFunc(maps.Keys(s.unused), func(a, b key) int {
		return cmp.Or(cmp.Compare(a.alias, b.alias), cmp.Compare(a.owner, b.owner))
	})
	var list []record.Files
	for _, k := range keys {
		selected := alias == "" || alias == k.alias
		if selected && len(list) < maxReported {
			list = append(list, s.unused[k])
		}
	}
	return list
}

// upstream returns an upstream and its command on this node. Either is the zero value if it is unknown.
func (s *Store) upstream(ctx context.Context, alias string) (u record.Upstream, c process.Command) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return u, c
	}
	defer view.Close()
	if u, err = view.Upstream(0, alias); err == nil {
		c, _ = s.command(ctx, &u)
		s.nameNodeHome(&c, &u)
	}
	return u, c
}

// markerFor returns this node's marker for the files of f, without its times. It returns an error unless this node
// can run the upstream and has the paths outside the home. A command can name other directories on each node, so
// paths are compared by their last element.
func (s *Store) markerFor(ctx context.Context, f *record.Files) (marker, error) {
	u, c := s.upstream(ctx, f.ID.Alias)
	if c.Path == "" && !u.Disabled {
		return marker{}, fault.New(fault.Unsupported, "node %s cannot run the command %q", s.c.Self, u.Command).
			WithStep(fault.StepAddCommand).
			WithHint("add it to upstreams.commands in that node's configuration")
	}
	m := marker{User: f.ID.User, Holder: f.ID.Holder, FirstUsed: f.FirstUsed, Written: f.Written}
	for _, p := range namedPaths(&c, true) {
		if slices.ContainsFunc(f.Paths, func(path string) bool { return filepath.Base(path) == filepath.Base(p.path) }) {
			m.Paths = append(m.Paths, p.path)
		}
	}
	return m, s.checkCopied(f.ID, m.Paths...)
}

// checkCopied returns an error if this node lacks one of the paths that an administrator must copy.
func (s *Store) checkCopied(id record.FilesID, paths ...string) error {
	for _, path := range paths {
		if !exists(path) {
			return fault.New(fault.Precondition, "cannot move the files of upstream %s: node %s has no %s", id.Alias, s.c.Self, path).
				WithHint("copy the files there first; to see their paths, run: mcpraft upstreams files %s", id.Alias)
		}
	}
	return nil
}

// accept checks that this node has a copy of f, and writes its marker.
func (s *Store) accept(ctx context.Context, f *record.Files, keepHolder bool) error {
	home := s.path(f.ID)
	m, err := s.markerFor(ctx, f)
	if err != nil {
		return err
	}
	var needed []string
	if f.Home {
		needed = append(needed, home)
	}
	if f.Home && keepsCache(home) {
		needed = append(needed, home+cacheSuffix)
	}
	if err := s.checkCopied(f.ID, needed...); err != nil {
		return err
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return err
	}
	defer view.Close()
	m.Created = view.Meta().LogTime
	s.disk.acquire()
	defer s.disk.release()
	previous, err := readMarker(home)
	if err == nil && keepHolder {
		m.Received = m.Created
		m.Created = previous.createdOr(f.Since)
		m.Archived = previous.Archived
	}
	return m.write(home)
}

// measure returns the size of a home, of its cache if that is kept, and of the paths in its marker.
func measure(ctx context.Context, home string) (size Size, err error) {
	m, err := readMarker(home)
	if err != nil {
		return size, err
	}
	size.Paths = m.Paths
	if keepsCache(home) {
		size.Paths = append(size.Paths, home+cacheSuffix)
	}
	if err := size.addTree(ctx, home); err != nil {
		return size, err
	}
	err = size.addPaths(ctx)
	return size, err
}

// addPaths adds the files in size.Paths, with the write-ahead logs of databases.
func (size *Size) addPaths(ctx context.Context) error {
	for _, path := range size.Paths {
		for _, root := range []string{path, path + "-wal"} {
			if err := size.addTree(ctx, root); err != nil {
				return err
			}
		}
	}
	return nil
}

// addTree adds the regular files below root. It ignores the files that it cannot find, which can have been deleted.
func (size *Size) addTree(ctx context.Context, root string) error {
	target, err := filepath.EvalSymlinks(root)
	if err != nil {
		return ctx.Err()
	}
	return filepath.WalkDir(target, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return ctx.Err()
		}
		if info, err := entry.Info(); err == nil {
			size.Bytes += info.Size()
			size.Modified = max(size.Modified, info.ModTime().Unix())
		}
		return ctx.Err()
	})
}
