package homes

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

const (
	scanPause   = time.Second // between two scans
	scanTimeout = time.Minute

	// scanInterval is the longest time between two scans of all files, which expire caches.
	scanInterval = 6 * time.Hour

	// scarceInterval replaces scanInterval while the disk is scarce.
	scarceInterval = time.Minute
)

// Run compares this node's directories with the bindings after each change, until ctx is done.
func (s *Store) Run(ctx context.Context) error {
	retry := wait.Backoff{Min: scanPause, Max: scanTimeout}
	tick := aligned.NewTicker(scarceInterval)
	defer tick.Stop()
	s.clearStaging()
	lastScan := time.Now()
	for {
		pause := scanPause
		err := s.reviewRequested(ctx)
		if err == nil {
			retry.Reset()
		} else if ctx.Err() == nil {
			pause = retry.Next()
			if pause > 8*scanPause { // not for each election
				s.c.Logger.Warn("cannot check the files of stdio servers", "error", err)
			}
			s.requestScan()
		}
		if wait.Sleep(ctx, pause) != nil {
			return ctx.Err()
		}
		select {
		case <-s.wake:
		case <-tick.C:
			if time.Since(lastScan) >= scanInterval || s.diskIsScarce() {
				lastScan = time.Now()
				s.requestScan()
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// requestScan makes Run review all files.
func (s *Store) requestScan() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scanAll = true
	wait.Wake(s.wake)
}

// requestReview makes Run review the files of one owner.
func (s *Store) requestReview(k key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) < maxKnown {
		s.pending[k] = true
	} else {
		s.scanAll = true
	}
	wait.Wake(s.wake)
}

// reviewRequested reviews the files that have changed since its last call.
func (s *Store) reviewRequested(ctx context.Context) error {
	s.mu.Lock()
	all := s.scanAll
	keys := slices.Collect(maps.Keys(s.pending))
	s.scanAll = false
	clear(s.pending)
	s.mu.Unlock()
	if all {
		return s.scan(ctx)
	}
	err := s.reviewOwners(ctx, keys)
	return errors.Join(err, s.emptyTrash())
}

func (s *Store) reviewOwners(ctx context.Context, keys []key) error {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	var ids []record.FilesID
	for _, k := range keys {
		id, found, err := s.localID(k)
		if err != nil {
			return err
		}
		if found {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return err
	}
	view.Close()
	return s.reviewEach(ctx, ids)
}

// localID returns the ID of the files k, if this node has their marker or must act on their binding.
func (s *Store) localID(k key) (id record.FilesID, found bool, err error) {
	f, err := s.binding(k)
	if err != nil {
		return id, false, err
	}
	if s.mustSettle(&f) {
		return f.ID, true, nil
	}
	if s.c.Dir == "" {
		return id, false, nil
	}
	m, err := readMarker(filepath.Join(s.c.Dir, "files", k.alias, k.owner))
	return record.FilesID{Alias: k.alias, User: m.User, Holder: m.Holder}, m.Version != 0, err
}

// scan reviews all files.
func (s *Store) scan(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	s.invalidateAll() // the caller can have applied entries that watch has not seen yet
	ids, err := s.candidates(ctx)
	if err == nil {
		s.forgetUnusedExcept(ids)
	}
	reviewErr := s.reviewEach(ctx, ids)
	return errors.Join(err, reviewErr, s.emptyTrash())
}

// forgetUnusedExcept forgets the unused copies that an administrator has deleted.
func (s *Store) forgetUnusedExcept(ids []record.FilesID) {
	present := make(map[key]bool)
	for _, id := range ids {
		present[keyOf(id)] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.unused, func(k key, _ record.Files) bool { return !present[k] })
}

func (s *Store) reviewEach(ctx context.Context, ids []record.FilesID) error {
	var errs []error
	for _, id := range ids {
		errs = append(errs, s.review(ctx, id))
	}
	return errors.Join(errs...)
}

// review carries out a move or a discard of the files id, expires their cache, and announces them if they have no
// binding.
func (s *Store) review(ctx context.Context, id record.FilesID) error {
	if err := s.settleAndExpire(ctx, id); err != nil {
		return err
	}

	s.disk.acquire()
	defer s.disk.release()
	if err := s.settle(ctx, id); err != nil { // a discard can have committed meanwhile
		return err
	}
	unused, err := s.announce(ctx, id)
	s.mu.Lock()
	defer s.mu.Unlock()
	if unused != nil {
		s.unused[keyOf(id)] = *unused
	} else {
		delete(s.unused, keyOf(id))
	}
	return err
}

func (s *Store) settleAndExpire(ctx context.Context, id record.FilesID) error {
	unlock := s.lockOwner(id)
	defer unlock()
	s.disk.acquire()
	err := s.settle(ctx, id)
	running := len(s.open[keyOf(id)]) > 0
	s.disk.release()
	if err != nil {
		return err
	}
	if running {
		return nil
	}
	return s.expireCache(ctx, id)
}

// candidates returns the files that have a marker on this node, or whose binding needs an action. It also removes
// the former caches of removed upstreams.
func (s *Store) candidates(ctx context.Context) (ids []record.FilesID, err error) {
	var markers, caches []string
	if s.c.Dir != "" {
		markers, _ = fs.Glob(os.DirFS(s.c.Dir), "files/*/*"+markerSuffix) // the patterns are valid
		for _, parent := range []string{formerCaches, retiredCaches} {
			names, _ := fs.Glob(os.DirFS(s.c.Dir), parent+"/*")
			caches = append(caches, names...)
		}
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
		if s.mustSettle(&f) {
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
	s.removeFormerCaches(view, caches)
	return ids, err
}

// mustSettle reports whether f requires an action of this node, also if the node has no marker.
func (s *Store) mustSettle(f *record.Files) bool {
	_, isFormer := f.FormerOn(s.c.Self)
	return isFormer || s.mustCancel(f)
}

// settle ends an interrupted transfer of the files id, and gives up this node's copy if they were moved or discarded.
// s.disk must be held.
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
	if s.mustCancel(&f) {
		return s.cancelAndSettle(ctx, &f)
	}
	m, err := readMarker(s.path(id))
	if err != nil {
		return err
	}
	m, err = s.settleIncoming(view, &f, id, m)
	if err != nil {
		return err
	}
	if f.Node == s.c.Self && m.predatesArchive(&f) && exists(s.path(id)) {
		return s.giveUp(id, m, record.FormerFiles{Moved: true})
	}
	former, isFormer := f.FormerOn(s.c.Self)
	if !isFormer || former.Retained && exists(s.path(id)) {
		return nil
	}

	// A restore of the cluster can repeat a discard that precedes these files.
	precedes := max(m.Created, m.Received) < former.At
	if precedes && !former.Retained {
		if err := s.giveUp(id, m, former); err != nil {
			return err
		}
	}
	_, err = s.propose(ctx, id, &fsm.ClearFiles{ID: id, Former: former})
	return err
}

// cancelAndSettle cancels the transfer of f, unless it has ended meanwhile, and acts on the result.
func (s *Store) cancelAndSettle(ctx context.Context, f *record.Files) error {
	if err := s.cancelTransfer(ctx, f.ID, f.Transfer.ID); err != nil {
		return err
	}
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return err
	}
	view.Close()
	s.invalidate(keyOf(f.ID))
	return s.settle(ctx, f.ID)
}

// abandonAll kills the processes of homes. s.disk must be held.
func (s *Store) abandonAll(homes []*Home) {
	for _, h := range slices.Clone(homes) {
		h.abandon()
		s.remove(h)
		s.requestReview(keyOf(h.id))
	}
}

// giveUp kills the processes that use the files id, and deletes their home and cache. If an administrator has chosen
// another copy, it sets them aside instead. s.disk must be held.
func (s *Store) giveUp(id record.FilesID, m marker, reason record.FormerFiles) error {
	users := slices.Clone(s.open[keyOf(id)])
	if id.Shared() {
		for k, list := range s.open {
			if k.alias == id.Alias && k.owner != record.SharedFiles {
				users = append(users, list...)
			}
		}
	}
	s.abandonAll(users)

	home := s.path(id)
	var err error
	switch {
	case reason.Sent:
	case !reason.Moved:
		err = s.deleteSetAside(home)
	case exists(home):
		err = s.setAside(home)
	}
	if err != nil {
		return err
	}
	if err := s.moveToTrash(home, home+cacheSuffix, home+readySuffix); err != nil {
		return err
	}
	if !exists(home + movedSuffix) {
		return s.moveToTrash(home + markerSuffix)
	}

	// A discard must still find the copy.
	m.User = id.User
	m.Holder = id.Holder
	m.Paths = nil
	m.Written = false
	return m.write(home)
}

// removeAll removes paths in their order, and stops at the first error.
func removeAll(paths ...string) error {
	for _, path := range paths {
		if err := confine.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// announce binds the files id to this node, unless they have a binding or a process. It returns a copy that no
// process can use, or nil. s.disk must be held.
func (s *Store) announce(ctx context.Context, id record.FilesID) (unused *record.Files, err error) {
	f, err := s.binding(keyOf(id))
	if err != nil {
		return nil, err
	}
	running := s.open[keyOf(id)]
	inUse := slices.ContainsFunc(running, func(h *Home) bool { return h.dir != "" })
	if inUse || f.Node == s.c.Self && f.Home {
		return nil, nil
	}
	home := s.path(id)
	m, err := readMarker(home)
	if err != nil || m.Version == 0 || !m.Incoming.Transfer.IsZero() {
		return nil, err
	}
	found := record.Files{ID: id, Node: s.c.Self, Home: hasFiles(home), FirstUsed: m.FirstUsed}
	if !found.Home && len(m.Paths) == 0 {
		needsMarker := f.Node != "" || len(running) > 0 || exists(home+movedSuffix) || exists(home+cacheSuffix)
		if needsMarker {
			return nil, nil
		}
		return nil, removeAll(home, home+markerSuffix)
	}

	u, c := s.upstream(ctx, id.Alias)
	for _, p := range namedPaths(&c, true) {
		if slices.Contains(m.Paths, p.path) && exists(p.path) && len(found.Paths) < record.MaxFilePaths && f.Node != s.c.Self {
			found.Paths = append(found.Paths, p.path)
			found.Written = m.Written
		}
	}
	if !found.Home && len(found.Paths) == 0 {
		return nil, nil
	}
	elsewhere := f.Node != "" && f.Node != s.c.Self
	unwanted := u.Files != record.FilesKeep || !id.Shared() && u.SessionMode != record.ModePerPrincipal
	if !elsewhere && !unwanted {
		_, err = s.propose(ctx, id, &fsm.BindFiles{Files: found})
		return nil, err
	}
	if found.Home || found.Written && f.Node != "" {
		return &found, nil
	}
	return nil, nil
}
