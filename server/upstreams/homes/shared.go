package homes

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// notifyTimeout is the time for another node to apply a new binding. A node that takes longer loses its lease.
const notifyTimeout = 3 * time.Second

// servesApartSince is the cluster version from which every node serves a home that is apart from the shared files.
const servesApartSince = 9

// bindsEarly reports whether a path can bind an upstream before its server has changed that path. Before cluster
// version 9, a node can deny the calls of a user whose home is apart from the shared files.
func (s *Store) bindsEarly(ctx context.Context, alias string) (bool, error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return false, err
	}
	defer view.Close()
	if view.Meta().ClusterVersion >= servesApartSince || s.Shared(alias).Node != "" {
		return true, nil
	}
	for f, err := range view.AllFiles(0, alias, "") {
		if err != nil {
			return false, err
		}
		if f.Node != "" && f.Node != s.c.Self {
			return false, nil
		}
	}
	return true, nil
}

// bindPaths binds a whole upstream to this node. It returns when the processes on other nodes no longer receive
// requests, because they would serve their own copies of the paths.
func (s *Store) bindPaths(ctx context.Context, f record.Files) error {
	f.Paths = f.Paths[:min(len(f.Paths), record.MaxFilePaths)]
	others, err := s.markPaths(ctx, f)
	if err != nil {
		return err
	}
	index, err := s.propose(ctx, f.ID, &fsm.BindFiles{Files: f})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, notifyTimeout)
	defer cancel()
	supervise.Map(others, func(node string) error {
		_, err := s.Query(ctx, node, Query{Alias: f.ID.Alias, MinIndex: index})
		return err
	})
	return nil
}

// markPaths adds the paths of f to its marker, and returns the other nodes that run processes of the upstream.
func (s *Store) markPaths(ctx context.Context, f record.Files) ([]string, error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	nodes := make(map[string]bool)
	for claim, err := range view.Claims(record.ChildClaim(f.ID.Alias, "")) {
		if err != nil {
			return nil, err
		}
		nodes[claim.Node] = true
	}
	delete(nodes, s.c.Self)
	s.disk.acquire()
	defer s.disk.release()
	m, err := readMarker(s.path(f.ID))
	if err != nil {
		return nil, err
	}
	if m.Version == 0 {
		m.Created = view.Meta().LogTime
	}
	m.Paths, m.Written = slices.Compact(slices.Sorted(slices.Values(append(m.Paths, f.Paths...)))), m.Written || f.Written
	return slices.Collect(maps.Keys(nodes)), m.write(s.path(f.ID))
}

// forgetDeleted removes from the marker the files that a process has written and then deleted, such as a lock file.
// s.disk must be held.
func (s *Store) forgetDeleted(f record.Files) error {
	deleted := func(path string) bool { return slices.Contains(f.Paths, path) && !exists(path) }
	if !f.Written || !slices.ContainsFunc(f.Paths, deleted) {
		return nil
	}
	m, err := readMarker(s.path(f.ID))
	if err != nil || m.Version == 0 {
		return err
	}
	m.Paths = slices.DeleteFunc(m.Paths, deleted)
	return m.write(s.path(f.ID))
}

// missing returns a path that this node should have according to f, but lacks, or "". c is the upstream's command.
func (s *Store) missing(f record.Files, c *process.Command) string {
	if f.Node != s.c.Self {
		return ""
	}
	home := s.path(f.ID)
	if f.Home && !exists(home) {
		return home
	}
	if f.Home && keepsCache(home) && !exists(home+cacheSuffix) {
		return home + cacheSuffix
	}
	if len(f.Paths) == 0 {
		return ""
	}
	m, err := readMarker(home)
	if err != nil || m.Version == 0 { // the disk was replaced, so a path that exists can be empty
		return home + markerSuffix
	}
	for _, p := range namedPaths(c, true) {
		if slices.Contains(m.Paths, p.path) && !exists(p.path) {
			return p.path
		}
	}
	return ""
}

// missingError omits the path from its message, which the client receives.
func (s *Store) missingError(id record.FilesID, path string) error {
	s.c.Logger.Warn("the files of a stdio server are missing", "upstream", id.Alias, "path", path)
	failure := fault.New(fault.Unavailable, "upstream %q: its files are missing on node %s", id.Alias, s.c.Self)
	f, _ := s.binding(keyOf(id)) // on error, it names no archive
	if f.Archive.ID.IsZero() || s.holds(id) {
		return failure.WithHint("an administrator can put them back or discard them; to see their paths, run: mcpraft upstreams files %s", id.Alias)
	}
	failure.Message += "; " + s.describeArchive(&f)
	return failure.WithHint("an administrator can run: mcpraft upstreams files --node %s --restore", s.c.Self)
}

// UnavailableError returns the error for a request that has waited in vain for the files of the process in slot.
func (s *Store) UnavailableError(alias, slot string, waited time.Duration) *fault.Error {
	f, _ := s.binding(key{alias, record.FilesOwner(slot)}) // as in Shared
	if f.Node == "" {
		f = s.Shared(alias)
	}
	failure := fault.New(fault.Unavailable, "upstream %q: its files are on node %s, which did not serve them within %v", alias, f.Node, waited)
	if !f.Transfer.ID.IsZero() {
		failure.Message += "; they are being moved to node " + f.Transfer.To
		return failure.WithHint("the request did not run; try again later; if this continues, an administrator can run: mcpraft status")
	}
	if f.Archive.ID.IsZero() {
		return failure.WithHint("the request did not run; try again when that node is back; for the alternatives, an administrator can run: mcpraft status")
	}
	failure.Message += "; " + s.describeArchive(&f)
	return failure.WithHint("the request did not run; try again when that node is back; "+
		"if it is lost, an administrator can run: mcpraft upstreams files --node %s --restore", f.Node)
}

// describeArchive states when the latest archive of f was created.
func (s *Store) describeArchive(f *record.Files) string {
	at := f.Archive.At
	view, _, err := s.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err == nil {
		at = view.Date(at)
		view.Close()
	}
	return "their latest archive is from " + at.Time().UTC().Format(time.RFC3339)
}
