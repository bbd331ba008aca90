package homes

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	scanPause   = time.Second // between two scans
	scanTimeout = time.Minute

	// cacheGrace protects the cache of an upstream that is being added.
	cacheGrace = time.Hour
)

// Run compares this node's directories with the bindings after each change, until ctx is done.
func (s *Store) Run(ctx context.Context) error {
	for retry := (wait.Backoff{Min: scanPause, Max: scanTimeout}); ; {
		pause := scanPause
		if err := s.scan(ctx); err == nil {
			retry.Reset()
		} else if ctx.Err() == nil {
			if pause = retry.Next(); pause > 8*scanPause { // not for each election
				s.c.Logger.Warn("cannot check the files of stdio servers", "error", err)
			}
			s.requestScan()
		}
		if wait.Sleep(ctx, pause) != nil || wait.For(ctx, s.wake) != nil {
			return ctx.Err()
		}
	}
}

func (s *Store) requestScan() { wait.Wake(s.wake) }

// scan carries out moves, discards and erasures, and announces the files that have no binding.
func (s *Store) scan(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	ids, err := s.candidates(ctx)
	errs := []error{err}
	var unused []record.Files
	for _, id := range ids {
		s.disk.acquire()
		err := s.settle(ctx, id)
		if err == nil {
			err = s.announce(ctx, id, &unused)
		}
		s.disk.release()
		errs = append(errs, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unused = unused
	return errors.Join(errs...)
}

// candidates returns the files that have a marker on this node, or a pending discard or erasure. It also removes the
// caches of removed upstreams.
func (s *Store) candidates(ctx context.Context) (ids []record.FilesID, err error) {
	var markers, caches []string
	if s.c.Dir != "" {
		markers, _ = fs.Glob(os.DirFS(s.c.Dir), "files/*/*"+markerSuffix) // the patterns are valid
		caches, _ = fs.Glob(os.DirFS(s.c.Dir), "cache/*")
	}
	mode := raftnode.Any
	if len(markers)+len(caches) > 0 { // a replica that is behind does not know which are in use
		mode = raftnode.Linearizable
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return nil, err
		}
		if _, former := f.FormerOn(s.c.Self); former || f.Node != "" && erasedSince(view, f.ID, f.Since) {
			ids = append(ids, f.ID)
		}
	}
	for _, name := range markers {
		m, problem := readMarker(filepath.Join(s.c.Dir, strings.TrimSuffix(name, markerSuffix)))
		err = errors.Join(err, problem)
		if m.Version != 0 {
			ids = append(ids, record.FilesID{Alias: filepath.Base(filepath.Dir(name)), User: m.User, Holder: m.Holder})
		}
	}
	for _, name := range caches {
		_, removed := view.Upstream(0, filepath.Base(name))
		if info, err := os.Stat(filepath.Join(s.c.Dir, name)); fault.Of(removed) == fault.NotFound && err == nil && time.Since(info.ModTime()) > cacheGrace {
			_ = confine.RemoveAll(filepath.Join(s.c.Dir, name)) // the next scan tries again
		}
	}
	return ids, err
}

// erasedSince reports whether the user of id was erased after the time t.
func erasedSince(view *fsm.View, id record.FilesID, t record.LogTime) bool {
	return !id.Shared() && t < view.ErasedAt(0, id.User)
}

// settle gives up this node's copy of the files id if they were moved, discarded or erased. s.disk must be held.
func (s *Store) settle(ctx context.Context, id record.FilesID) error {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	f, err := view.Files(0, id.Alias, id.Owner())
	if err != nil {
		return err
	}
	m, err := readMarker(s.path(id))
	if err != nil {
		return err
	}
	former, isFormer := f.FormerOn(s.c.Self)
	erased := m.Version != 0 && erasedSince(view, id, m.Created)
	if f.Node != "" && (erased && f.Node == s.c.Self || erasedSince(view, id, f.Since)) {
		if _, err := s.propose(ctx, &fsm.MoveFiles{ID: id, From: f.Node}); err != nil && fault.Of(err) != fault.Precondition {
			return err
		}
		if f.Node == s.c.Self {
			return s.settle(ctx, id)
		}
	}
	if erased || isFormer && m.Created < former.At { // a restore can repeat a discard that precedes these files
		if err := s.giveUp(id, m, former.Moved && !erased); err != nil {
			return err
		}
	}
	if isFormer {
		_, err = s.propose(ctx, &fsm.ClearFiles{ID: id, Former: former})
	}
	return err
}

// giveUp kills the processes that use the files id, and deletes their home. After a move, it renames the home
// instead, because the other node's copy can be incomplete. s.disk must be held.
func (s *Store) giveUp(id record.FilesID, m marker, moved bool) error {
	for _, h := range s.homes(func(h *Home) bool { return h.id == id || id.Shared() && h.id.Alias == id.Alias }) {
		h.abandon()
		delete(s.open, h)
	}
	home := s.path(id)
	if moved && exists(home) {
		// An erasure must still find the copy.
		m.User = id.User
		m.Holder = id.Holder
		m.Paths = nil
		m.Written = false
		return errors.Join(confine.RemoveAll(home+movedSuffix), os.Rename(home, home+movedSuffix), m.write(home))
	}
	if err := errors.Join(confine.RemoveAll(home), confine.RemoveAll(home+movedSuffix)); err != nil {
		return err
	}
	return os.RemoveAll(home + markerSuffix)
}

// announce binds the files id to this node, unless they have a binding or a process. It adds a copy that no process
// can use to unused. s.disk must be held.
func (s *Store) announce(ctx context.Context, id record.FilesID, unused *[]record.Files) error {
	f, err := s.binding(key{id.Alias, id.Owner()})
	if err != nil || f.Node == s.c.Self && f.Home || len(s.homes(func(h *Home) bool { return h.id == id && h.dir != "" })) > 0 {
		return err
	}
	home := s.path(id)
	m, err := readMarker(home)
	if err != nil || m.Version == 0 {
		return err
	}
	found := record.Files{ID: id, Node: s.c.Self, Home: hasFiles(home), FirstUsed: m.FirstUsed}
	u, c := s.upstream(ctx, id.Alias)
	for _, p := range namedPaths(&c, true) {
		if slices.Contains(m.Paths, p.path) && exists(p.path) && len(found.Paths) < record.MaxFilePaths && f.Node != s.c.Self {
			found.Paths, found.Written = append(found.Paths, p.path), m.Written
		}
	}
	switch {
	case !found.Home && f.Node == "" && len(m.Paths) == 0 && !exists(home+movedSuffix):
		return errors.Join(confine.RemoveAll(home), os.Remove(home+markerSuffix))
	case !found.Home && len(found.Paths) == 0:
		return nil
	case f.Node != "" && f.Node != s.c.Self, u.Files != record.FilesKeep, !id.Shared() && u.SessionMode != record.ModePerPrincipal:
		if found.Home || found.Written && f.Node != "" {
			*unused = append(*unused, found)
		}
		return nil
	}
	_, err = s.propose(ctx, &fsm.BindFiles{Files: found})
	return err
}
