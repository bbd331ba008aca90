package homes

import (
	"cmp"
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
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// Each owner has a private package cache next to its home, because neither npx nor uvx starts from a read-only one.
// What a launcher installs can be downloaded again, so it binds nobody. What the server writes there after its
// handshake can be a user's only copy. The node looks for that once the process has ended, and then keeps the cache
// like the home.

const (
	// cacheLifetime is how long a user's cache outlasts its last process, unless it is kept or the disk is scarce.
	cacheLifetime = 7 * 24 * time.Hour

	// scarceLifetime replaces cacheLifetime while the disk is scarce. A cache in daily use stays, because the disk may
	// have no room for another download.
	scarceLifetime = 24 * time.Hour

	// timestampTick is the longest time for which Linux gives changes the same timestamp.
	timestampTick = 10 * time.Millisecond

	// keptName names the empty file in a home whose cache is kept. It binds the home, and travels with a copy.
	keptName = ".package-cache-is-kept"

	// Directories of the caches that all users of an upstream shared before cluster version 9.
	formerCaches  = "cache"
	retiredCaches = "cache.retired"
)

// regenerated names the directories that runtimes and launchers write while a server runs.
var regenerated = []string{"__pycache__", "_logs"}

// keepsCache reports whether the cache of a home has a server's data. It returns true if that is unknown.
func keepsCache(home string) bool {
	_, err := os.Lstat(filepath.Join(home, keptName))
	return !errors.Is(err, fs.ErrNotExist)
}

// openCache prepares the cache for a start, after examineCache. s.disk must be held.
func (h *Home) openCache(u *record.Upstream) error {
	s := h.store
	home := s.path(h.id)
	if h.dir != "" && keepsCache(home) && !exists(h.cache) {
		return s.missingError(h.id, h.cache)
	}
	s.claimFormerCache(u, h.cache)
	h.cold = !hasFiles(h.cache)
	if len(s.open[keyOf(h.id)]) > 0 {
		return nil
	}
	return os.RemoveAll(home + readySuffix)
}

// claimFormerCache gives the cache that all users of u had to the process that they share. If they share none, it
// puts that cache out of use, because any of them may have written it.
func (s *Store) claimFormerCache(u *record.Upstream, cache string) {
	former := filepath.Join(s.c.Dir, formerCaches, u.Alias)
	if !exists(former) {
		return
	}
	// After an error, the directory stays where no process uses it.
	if u.SharesProcess() && !exists(cache) {
		_ = os.Mkdir(cache, 0o700)
		for _, name := range []string{"npm_config_cache", "UV_CACHE_DIR"} { // the others contain their own paths
			_ = os.Rename(filepath.Join(former, name), filepath.Join(cache, name))
		}
	}
	_ = os.MkdirAll(filepath.Join(s.c.Dir, retiredCaches), 0o700)
	_ = os.Rename(former, filepath.Join(s.c.Dir, retiredCaches, u.Alias))
}

// markReady records that the launcher has finished, so that later changes to the cache are the server's.
func (h *Home) markReady(ctx context.Context) error {
	defer h.ready.Store(true)
	if h.cache == "" {
		return nil
	}
	installed := hasFiles(h.cache)
	if installed {
		h.recordInstallation()
	}
	if h.dir == "" {
		return nil
	}
	stamp := h.dir + readySuffix
	if err := os.WriteFile(stamp, nil, 0o600); err != nil {
		return err
	}
	if !installed { // every file is the server's
		return os.Chtimes(stamp, time.Time{}, time.Unix(0, 0))
	}
	return wait.Sleep(ctx, timestampTick)
}

// recordInstallation records that the launcher of the upstream fills a package cache. The first time, it reports a
// cache that the upstream has left, because the node cannot tell whether a server has stored data there.
func (h *Home) recordInstallation() {
	s := h.store
	s.mu.Lock()
	first := !s.installing[h.id.Alias]
	s.installing[h.id.Alias] = true
	s.mu.Unlock()
	if first && h.cold && h.nodeCache != "" {
		s.c.Logger.Warn("a stdio server now starts from a private package cache; any data that it stored next to its code remains in the node's cache",
			"upstream", h.id.Alias, "path", h.nodeCache)
	}
}

// nodeCache returns the existing caches of npx and uvx in the HOME of c, separated by commas.
func nodeCache(c *process.Command) string {
	home := cmp.Or(lookup(variables(c), "HOME"), os.Getenv("HOME"))
	var caches []string
	for _, name := range []string{".npm/_npx", ".cache/uv"} {
		cache := filepath.Join(home, name)
		if exists(cache) {
			caches = append(caches, cache)
		}
	}
	return strings.Join(caches, ", ")
}

// Installs reports whether the process must download its program before it can respond, although another process of
// its upstream has started on this node.
func (h *Home) Installs() bool {
	if h == nil || !h.cold {
		return false
	}
	h.store.mu.Lock()
	defer h.store.mu.Unlock()
	return h.store.installing[h.id.Alias]
}

// examineCache keeps the cache of id if a server has written it since its handshake. The owner must be locked. s.disk
// must not be held, because a cache has thousands of files.
func (s *Store) examineCache(id record.FilesID) error {
	s.disk.acquire()
	starting := slices.ContainsFunc(s.open[keyOf(id)], func(h *Home) bool { return !h.ready.Load() })
	s.disk.release()
	if starting { // its launcher may be installing
		return nil
	}
	home := s.path(id)
	stamp, err := os.Stat(home + readySuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !exists(home) || keepsCache(home) || !s.changedAfter(home+cacheSuffix, stamp.ModTime()) {
		return nil
	}
	s.disk.acquire()
	defer s.disk.release()
	if !exists(home) { // it was moved or discarded meanwhile
		return nil
	}
	// The server can have put a link in the home, which O_EXCL does not follow.
	kept, err := os.OpenFile(filepath.Join(home, keptName), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(kept.Close(), durable.SyncDir(durable.OS, home))
}

// changedAfter reports whether a regular file in a cache was written after the time t.
func changedAfter(cache string, t time.Time) (changed bool) {
	_ = filepath.WalkDir(cache, func(_ string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			changed = !errors.Is(err, fs.ErrNotExist)
		case entry.IsDir() && slices.Contains(regenerated, entry.Name()):
			return fs.SkipDir
		case entry.Type().IsRegular():
			info, err := entry.Info()
			changed = err == nil && info.ModTime().After(t)
		}
		if changed {
			return fs.SkipAll
		}
		return nil
	})
	return changed
}

// releaseCache examines the cache after the process has ended.
func (h *Home) releaseCache() error {
	s := h.store
	unlock := s.lockOwner(h.id)
	defer unlock()
	_ = os.Chtimes(h.cache, time.Time{}, time.Now()) // on error, the cache expires earlier
	if err := s.examineCache(h.id); err != nil {
		return err
	}
	s.disk.acquire()
	defer s.disk.release()
	if len(s.open[keyOf(h.id)]) > 1 {
		return nil
	}
	return os.RemoveAll(s.path(h.id) + readySuffix)
}

// expireCache moves the cache of id to the trash, if it has no data and has expired. The owner must be locked, and
// must have no process.
func (s *Store) expireCache(ctx context.Context, id record.FilesID) error {
	if err := s.examineCache(id); err != nil { // its process can have ended with the node
		return err
	}
	s.disk.acquire()
	defer s.disk.release()
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	home := s.path(id)
	cache := home + cacheSuffix
	if exists(home + readySuffix) { // the cache was in use until the node stopped
		_ = os.Chtimes(cache, time.Time{}, time.Now()) // on error, the cache expires earlier
	}
	if err := os.RemoveAll(home + readySuffix); err != nil {
		return err
	}
	info, err := os.Stat(cache)
	if errors.Is(err, fs.ErrNotExist) || keepsCache(home) {
		return nil
	}
	if err != nil {
		return err
	}
	u, err := view.Upstream(0, id.Alias)
	removed := fault.Of(err) == fault.NotFound
	if err != nil && !removed {
		return err
	}
	// Without a lasting home, nothing records whether the cache has data.
	holdsNoData := exists(home) || u.Files == record.FilesDiscard || u.SessionMode == record.ModePerSession
	lifetime := cacheLifetime
	if s.diskIsScarce() {
		lifetime = scarceLifetime
	}
	unwanted := time.Since(info.ModTime()) > lifetime
	expired := holdsNoData && !id.Shared() && unwanted
	if removed {
		s.mu.Lock()
		delete(s.installing, id.Alias)
		s.mu.Unlock()
	}
	if !removed && !expired && hasFiles(cache) {
		return nil
	}
	return s.moveToTrash(cache)
}

func (s *Store) diskIsScarce() bool { return s.c.DiskIsScarce != nil && s.c.DiskIsScarce() }

// removeFormerCaches removes those of the named shared caches whose upstreams were removed.
func (s *Store) removeFormerCaches(view *fsm.View, names []string) {
	for _, name := range names {
		_, err := view.Upstream(0, filepath.Base(name))
		if fault.Of(err) == fault.NotFound {
			_ = confine.RemoveAll(filepath.Join(s.c.Dir, name)) // the next scan tries again
		}
	}
}
