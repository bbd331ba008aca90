package homes

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// restTime is how long after a request a change to a file can still be its result.
const restTime = time.Minute

// Prepare gives c a temporary home, unless it must retain its own, and the package caches of the upstream alias.
// As in a package, ${HOME} refers to the home. It reports whether c names its own home.
func Prepare(c *process.Command, alias string) (keepsHome bool) {
	if c.Template == nil {
		c.Args, c.Env = markHome(c.Args), markHome(c.Env)
	}
	var home string
	for _, variable := range variables(c) {
		if value, ok := strings.CutPrefix(variable, "HOME="); ok {
			home = value
		}
	}
	p := &c.Sandbox
	keepsHome = filepath.IsAbs(home) && (p.Level != confine.Strict || within(home, p.Write...))
	if p.Level == confine.Shield || p.Level == confine.Strict {
		keepsHome = keepsHome && !p.Protected.Hides(home)
		if !keepsHome || !c.SharedDisk {
			p.Private = &confine.PrivateDirs{Cache: alias, ReplaceHome: !keepsHome}
		}
	}
	return keepsHome
}

func markHome(list []string) []string {
	list = slices.Clone(list)
	for i := range list {
		list[i] = strings.ReplaceAll(list[i], "${HOME}", confine.HomeMarker)
	}
	return list
}

// A Home follows the files of one process. Its methods do nothing if it is nil.
type Home struct {
	store     *Store
	slot      string
	id        record.FilesID
	dir       string         // "" if the process has no lasting home
	firstUsed record.LogTime // of dir
	keys      []key          // of the shared files, and of its user's
	protected confine.Protected

	abandoned atomic.Bool // the files were moved or discarded
	kill      atomic.Pointer[func()]

	checking lock // guards the remaining fields
	paths    []*namedPath
	packages packageDirs
	found    record.Files // paths that the shared binding must have
	requests int          // including the start
	lastEnd  time.Time
}

// Open prepares c for the process in a slot of u, which keeps its files. owner is nil for a process with a temporary
// home. Open counts as a Begin, so call End when the process has started.
func (s *Store) Open(ctx context.Context, u *record.Upstream, slot string, owner *record.FilesID, c *process.Command) (*Home, error) {
	h := &Home{store: s, slot: slot, id: record.FilesID{Alias: u.Alias}, protected: c.Sandbox.Protected, checking: make(lock, 1), requests: 1}
	h.found, h.keys = record.Files{ID: h.id, Node: s.c.Self}, []key{{u.Alias, record.SharedFiles}}
	h.paths = namedPaths(c, Prepare(c, u.Alias))
	if owner != nil && !owner.Shared() {
		h.id, h.keys = *owner, append(h.keys, key{u.Alias, owner.Owner()})
	}
	if p := c.Sandbox.Private; p != nil && p.ReplaceHome && owner != nil {
		h.dir = s.path(h.id)
		p.Home = h.dir
	}
	for _, p := range h.paths {
		if p.changed(&h.protected, idle); p.isDirectoryArgument() {
			h.found.Paths = append(h.found.Paths, p.path)
		}
	}
	s.disk.acquire()
	defer s.disk.release()
	for _, id := range slices.Compact([]record.FilesID{h.found.ID, h.id}) {
		if err := s.settle(ctx, id); err != nil {
			return nil, err
		}
	}
	if err := h.verify(); err != nil {
		return nil, err
	}
	if own, _ := s.binding(h.keys[len(h.keys)-1]); own.Home && owner != nil && h.dir == "" { // verify has read it
		return nil, fault.New(fault.Unsupported, "upstream %q has files in a private home, but its command now sets HOME or has no sandbox", u.Alias).
			WithHint("undo that change, or copy the files and discard the homes; to list them, run: mcpraft upstreams files %s", u.Alias)
	}
	if path := s.missing(s.Shared(u.Alias), c); path != "" {
		return nil, s.missingError(h.found.ID, path)
	}
	if err := h.create(ctx, u); err != nil {
		return nil, err
	}
	s.open[h] = true
	return h, nil
}

// create creates the home and its marker, unless they exist.
func (h *Home) create(ctx context.Context, u *record.Upstream) error {
	if h.dir == "" {
		return nil
	}
	view, _, err := h.store.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	m, err := readMarker(h.dir)
	if err != nil {
		return err
	}
	inherited, err := h.isInherited(view, &m)
	if err != nil {
		return err
	}
	if inherited && hasFiles(h.dir) {
		return fault.New(fault.Unavailable, "upstream %q: the files on node %s belong to an earlier holder of this user's ID", u.Alias, h.store.c.Self).
			WithHint("an administrator can run: mcpraft upstreams files %s --user USER, with --discard, or with --to %s to pass them on", u.Alias, h.store.c.Self)
	}
	if m.Version == 0 || inherited {
		m.User = h.id.User
		m.Holder = h.id.Holder
		m.Created = view.Meta().LogTime
		if !h.id.Shared() && view.Meta().ClusterVersion >= fsm.HoldersSince {
			m.FirstUsed = m.Created
		}
		if err := m.write(h.dir); err != nil {
			return err
		}
	}
	h.firstUsed = m.FirstUsed
	if h.id.Shared() && !exists(h.dir) && !usesCommandHome(view, u.Command) {
		_ = os.Rename(filepath.Join(h.store.c.Dir, "home", u.Command), h.dir) // its home before it kept files, if any
	}
	return durable.MkdirAll(durable.OS, h.dir, 0o700)
}

// isInherited reports whether a home from before cluster version 9 is that of an earlier holder of its user's ID.
// Such a home has no holder in its name.
func (h *Home) isInherited(view *fsm.View, m *marker) (bool, error) {
	if m.Version != markerVersion || h.id.Shared() {
		return false, nil
	}
	since, err := view.HeldSince(0, h.id.User)
	return m.Created < since, err
}

// usesCommandHome reports whether any upstream can still run in the home that belongs to a command.
func usesCommandHome(view *fsm.View, command string) bool {
	for u, err := range view.Upstreams(0, "") {
		if err != nil || u.Command == command && u.Files == "" {
			return true
		}
	}
	return false
}

// Started registers a function that kills the process and waits for it to exit.
func (h *Home) Started(kill func()) {
	if h == nil {
		return
	}
	if h.kill.Store(&kill); h.abandoned.Load() {
		kill()
	}
}

// abandon kills the process, and ignores any files that it leaves.
func (h *Home) abandon() {
	h.abandoned.Store(true)
	if kill := h.kill.Load(); kill != nil {
		(*kill)()
	}
}

// verify returns an error unless this node has the files of the process.
func (h *Home) verify() error {
	for _, k := range h.keys {
		f, err := h.store.binding(k)
		switch _, former := f.FormerOn(h.store.c.Self); {
		case err != nil:
			return err
		case former, h.abandoned.Load(), f.Node != "" && f.Node != h.store.c.Self:
			return ErrElsewhere
		case f.Home && f.ID == h.id && h.dir != "" && !exists(h.dir):
			h.abandon() // its sandbox would deny a restored directory
			return h.store.missingError(h.id, h.dir)
		}
	}
	return nil
}

// Begin returns an error if the process must not receive a request. Otherwise, the caller must call End.
func (h *Home) Begin() error {
	if h == nil {
		return nil
	}
	if err := h.verify(); err != nil {
		return err
	}
	h.checking.acquire()
	defer h.checking.release()
	if h.requests == 0 { // earlier changes are not due to this request
		h.examinePaths()
	}
	h.requests++
	return nil
}

// End is like Check, for the end of a request.
func (h *Home) End(ctx context.Context) error {
	if h == nil {
		return nil
	}
	h.checking.acquire()
	defer h.checking.release()
	defer func() { h.requests, h.lastEnd = h.requests-1, time.Now() }()
	return cmp.Or(h.check(ctx), h.packages.check(confine.CacheDir(h.store.c.Dir, h.id.Alias)))
}

// Check binds the process to this node if it has files. After an error, its latest changes may never be served.
func (h *Home) Check(ctx context.Context) error {
	h.checking.acquire()
	defer h.checking.release()
	return h.check(ctx)
}

func (h *Home) check(ctx context.Context) error {
	if err := h.verify(); err != nil {
		return err
	}
	h.examinePaths()
	own, err := h.store.binding(h.keys[len(h.keys)-1])
	if err != nil {
		return err
	}
	isNew := h.dir != "" && !own.Home && hasFiles(h.dir)
	// The user must not end up on another node than a shared file that the server creates later.
	together := isNew && slices.ContainsFunc(h.paths, (*namedPath).isAwaited)
	shared := h.store.Shared(h.id.Alias)
	lacks := func(path string) bool { return !slices.Contains(shared.Paths, path) }
	needsNode := together && shared.Node == ""
	firstWrite := h.found.Written && !shared.Written
	newPath := len(shared.Paths) < record.MaxFilePaths && slices.ContainsFunc(h.found.Paths, lacks)
	if needsNode || firstWrite || newPath {
		if err := h.store.bindPaths(ctx, h.found); err != nil {
			return err
		}
	}
	if isNew {
		_, err = h.store.propose(ctx, &fsm.BindFiles{Files: record.Files{ID: h.id, Node: h.store.c.Self, Home: true, FirstUsed: h.firstUsed}})
	}
	return err
}

// examinePaths adds the paths that the server has changed to h.found.
func (h *Home) examinePaths() {
	a := idle
	if h.requests > 0 {
		a = busy
	} else if time.Since(h.lastEnd) < restTime {
		a = resting
	}
	h.paths = slices.DeleteFunc(h.paths, func(p *namedPath) bool {
		if slices.Contains(h.found.Paths, p.path) {
			return true
		}
		if p.changed(&h.protected, a) {
			h.found.Paths, h.found.Written = append(h.found.Paths, p.path), true
		}
		return false
	})
}

// Close binds the files that the process has saved as it stopped. It can be called repeatedly.
func (h *Home) Close(ctx context.Context) {
	if h == nil {
		return
	}
	s := h.store
	h.checking.acquire()
	defer h.checking.release()
	h.requests++
	err := h.check(ctx)
	h.paths = nil
	s.disk.acquire()
	defer s.disk.release()
	if !s.open[h] {
		return
	}
	delete(s.open, h)
	if err == nil {
		err = s.forgetDeleted(h.found)
	}
	if err != nil && !h.abandoned.Load() {
		s.c.Logger.Warn("cannot bind the files of a stopped process yet", "upstream", h.id.Alias, "error", err)
		s.requestScan()
	}
}

// CloseSlot closes the homes of a slot whose process has exited. Call it before another node can start that process.
func (s *Store) CloseSlot(ctx context.Context, alias, slot string) {
	s.disk.acquire()
	list := s.homes(func(h *Home) bool { return h.id.Alias == alias && h.slot == slot && h.kill.Load() != nil })
	s.disk.release()
	for _, h := range list {
		h.Close(ctx)
	}
}

// homes returns the open homes that match. s.disk must be held.
func (s *Store) homes(matches func(*Home) bool) (list []*Home) {
	for h := range s.open {
		if matches(h) {
			list = append(list, h)
		}
	}
	return list
}
