package homes

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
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

// restTime is how long after a request a change to a file can still be its result.
const restTime = time.Minute

// A Home follows the files of one process. Its methods do nothing if it is nil.
type Home struct {
	store     *Store
	slot      string
	id        record.FilesID
	dir       string         // "" if the process has no lasting home
	isHome    bool           // dir is the HOME of the process; otherwise it only binds the cache and the memory file
	firstUsed record.LogTime // of dir
	cache     string         // "" if the process has no lasting package cache
	cold      bool           // the cache was empty at the start
	nodeCache string         // the node's package cache, if the upstream can have left data there
	keeps     bool           // the upstream keeps its files
	own       key            // of the binding of the owner's home; its owner is "" if there can be none
	early     bool           // paths bind the upstream before the server has changed them

	ready     atomic.Bool // the process has completed its handshake
	abandoned atomic.Bool // the files were moved or discarded
	draining  atomic.Bool // the home is about to move
	process   atomic.Pointer[Process]
	hold      atomic.Pointer[requestHold] // set while a copy delays new requests
	ended     chan struct{}               // closed when the store no longer lists h

	checking  lock // guards the remaining fields
	paths     []*namedPath
	found     record.Files // paths that the shared binding must have
	needsNode bool         // the shared binding must exist, even without paths
	requests  int          // including the start
	lastEnd   time.Time
	closed    bool
}

// Open prepares c for the process of owner in a slot of u, and binds the upstream if c requires that. It returns nil
// if no directory outlasts the process. Open counts as a Begin, so call End when the process has started.
func (s *Store) Open(ctx context.Context, u *record.Upstream, slot string, owner record.FilesID, c *process.Command) (*Home, error) {
	s.nameNodeHome(c, u)
	places := Prepare(c, u)
	private := c.Sandbox.Private
	h := &Home{
		store:    s,
		slot:     slot,
		id:       owner,
		keeps:    u.Files == record.FilesKeep,
		ended:    make(chan struct{}),
		checking: make(lock, 1),
		paths:    places.named,
		found:    record.Files{ID: record.FilesID{Alias: u.Alias}, Node: s.c.Self},
		requests: 1,
	}
	if !h.keeps && private == nil {
		return nil, nil
	}
	lasting := private != nil && s.c.Dir != ""
	servesUser := u.SessionMode == record.ModePerPrincipal && owner.User != record.Catalog
	if h.keeps && (u.SharesProcess() || servesUser) {
		h.own = keyOf(owner)
		if lasting {
			h.dir = s.path(owner)
			h.isHome = private.ReplaceHome
		}
	}
	if lasting {
		h.cache = s.path(owner) + cacheSuffix
	}
	if u.UsesNodeHome() && private != nil && !private.ReplaceHome {
		h.nodeCache = nodeCache(c)
	}
	if err := h.planPaths(ctx, u); err != nil {
		return nil, err
	}
	if err := h.register(ctx, u, c); err != nil {
		return nil, err
	}
	if private != nil {
		private.Home = h.dir
		private.Cache = h.cache
	}
	if err := h.bindShared(ctx); err != nil {
		h.Close(ctx)
		return nil, err
	}
	return h, nil
}

// planPaths selects the paths that bind the upstream before the start.
func (h *Home) planPaths(ctx context.Context, u *record.Upstream) (err error) {
	if len(h.paths) == 0 {
		return nil
	}
	h.early, err = h.store.bindsEarly(ctx, h.id.Alias)
	if err != nil {
		return err
	}
	h.paths = slices.DeleteFunc(h.paths, func(p *namedPath) bool {
		p.changed(idle)
		isDirectory := p.isDirectory()
		if isDirectory && (h.early || p.argument) {
			h.found.Paths = append(h.found.Paths, p.path)
		}
		// Processes on two nodes must not start with their own copies of a data file.
		sharesData := !u.SharesProcess() && p.isDataFile()
		if h.early && (p.isAwaited() || sharesData) {
			h.needsNode = true
		}
		return isDirectory && p.argument
	})
	return nil
}

// register checks that this node has the files of the process, creates its directories, and adds h to the store.
func (h *Home) register(ctx context.Context, u *record.Upstream, c *process.Command) error {
	s := h.store
	unlock := s.lockOwner(h.id)
	defer unlock()
	if h.cache != "" {
		if err := s.examineCache(h.id); err != nil {
			return err
		}
	}
	s.disk.acquire()
	defer s.disk.release()
	for _, id := range slices.Compact([]record.FilesID{h.found.ID, h.id}) {
		if err := s.settle(ctx, id); err != nil {
			return err
		}
	}
	own, err := s.binding(h.own)
	if err != nil {
		return err
	}
	if !own.Transfer.ID.IsZero() {
		return ErrElsewhere
	}
	if err := s.checkReturned(&own); err != nil {
		return err
	}
	if err := h.verify(); err != nil {
		return err
	}
	if own.Home && !h.reachesFiles() {
		return fault.New(fault.Unsupported, "upstream %q has files in a private home, but its command now sets HOME or has no sandbox", u.Alias).
			WithHint("undo that change, or copy the files and discard the homes; to list them, run: mcpraft upstreams files %s", u.Alias)
	}
	if path := s.missing(s.Shared(u.Alias), c); path != "" {
		return s.missingError(h.found.ID, path)
	}
	if err := h.create(ctx); err != nil {
		return err
	}
	if h.cache != "" {
		if err := h.openCache(u); err != nil {
			return err
		}
	}
	s.add(h)
	return nil
}

// reachesFiles reports whether the process would find all files in its owner's home.
func (h *Home) reachesFiles() bool {
	if h.isHome {
		return true
	}
	if h.dir == "" {
		return false
	}
	entries, err := os.ReadDir(h.dir)
	if err != nil {
		return false
	}
	needsHome := func(entry os.DirEntry) bool {
		return entry.Name() != keptName && !strings.Contains(entry.Name(), confine.MemoryFile)
	}
	return !slices.ContainsFunc(entries, needsHome)
}

// create creates the home, and the marker of the home and the cache, unless they exist.
func (h *Home) create(ctx context.Context) error {
	if h.cache == "" {
		return nil
	}
	home := h.store.path(h.id)
	view, _, err := h.store.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	m, err := readMarker(home)
	if err != nil {
		return err
	}
	inherited, err := h.isInherited(view, &m)
	if err != nil {
		return err
	}
	if inherited && hasFiles(home) {
		if h.dir == "" { // the marker must go on naming the earlier holder
			h.cache = ""
			return nil
		}
		return fault.New(fault.Unavailable, "upstream %q: the files on node %s belong to an earlier holder of this user's ID", h.id.Alias, h.store.c.Self).
			WithHint("an administrator can run: mcpraft upstreams files %s --user USER, with --discard, or with --to %s to pass them on", h.id.Alias, h.store.c.Self)
	}
	if inherited {
		if err := h.store.moveToTrash(h.cache); err != nil {
			return err
		}
	}
	if m.Version == 0 || inherited {
		m.User = h.id.User
		m.Holder = h.id.Holder
		m.Created = view.Meta().LogTime
		if !h.id.Shared() && view.Meta().ClusterVersion >= fsm.HoldersSince {
			m.FirstUsed = m.Created
		}
		if err := m.write(home); err != nil {
			return err
		}
	}
	if h.dir == "" {
		return nil
	}
	h.firstUsed = m.FirstUsed
	return durable.MkdirAll(durable.OS, h.dir, 0o700)
}

// isInherited reports whether a home from before cluster version 9 is that of an earlier holder of its user's ID.
// Such a home has no holder in its name.
func (h *Home) isInherited(view *fsm.View, m *marker) (bool, error) {
	if m.Version == 0 || m.namesHolder() || h.id.Shared() {
		return false, nil
	}
	since, err := view.HeldSince(0, h.id.User)
	return m.Created < since, err
}

// A Process runs in a home.
type Process interface {
	// Kill ends the process immediately, and waits for it to exit.
	Kill()
	// Drain has the process stopped when its calls have finished. It does not wait.
	Drain()
	// Pause keeps the process and its descendants from running until Resume is called.
	Pause(ctx context.Context) error
	Resume()
}

// Started registers the process of h.
func (h *Home) Started(p Process) {
	if h == nil {
		return
	}
	h.process.Store(&p)
	if h.abandoned.Load() {
		p.Kill()
	}
	if h.draining.Load() {
		p.Drain()
	}
}

// abandon kills the process, and ignores any files that it leaves.
func (h *Home) abandon() {
	h.abandoned.Store(true)
	if p := h.process.Load(); p != nil {
		(*p).Kill()
	}
}

// drain has the process stopped when it has started and its calls have finished.
func (h *Home) drain() {
	h.draining.Store(true)
	if p := h.process.Load(); p != nil {
		(*p).Drain()
	}
}

// verify returns an error unless this node has the files of the process. A home on this node serves its user even if
// the shared files are on another node.
func (h *Home) verify() error {
	if h.abandoned.Load() {
		return ErrElsewhere
	}
	if !h.keeps {
		return nil
	}
	self := h.store.c.Self
	shared, err := h.store.binding(keyOf(h.found.ID))
	if err != nil {
		return err
	}
	own, err := h.store.binding(h.own)
	if err != nil {
		return err
	}
	_, sharedLeft := shared.FormerOn(self)
	_, ownLeft := own.FormerOn(self)
	if sharedLeft || ownLeft || cmp.Or(own.Node, shared.Node, self) != self {
		return ErrElsewhere
	}
	if own.Home && h.dir != "" && !exists(h.dir) {
		h.abandon() // its sandbox would deny a restored directory
		return h.store.missingError(h.id, h.dir)
	}
	return nil
}

// Begin waits while the home is copied for a backup. It returns an error if the process must not receive a request.
// Otherwise, the caller must call End.
func (h *Home) Begin(ctx context.Context) error {
	if h == nil {
		return nil
	}
	if err := h.verify(); err != nil {
		return err
	}
	if err := h.acquireUnheld(ctx); err != nil {
		return err
	}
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
	err := h.check(ctx)
	h.requests--
	h.lastEnd = time.Now()
	if hold := h.hold.Load(); hold != nil {
		wait.Wake(hold.idle)
	}
	if err == nil && !h.ready.Load() {
		return h.markReady(ctx)
	}
	return err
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
	own, err := h.store.binding(h.own)
	if err != nil {
		return err
	}
	isNew := h.dir != "" && !own.Home && hasFiles(h.dir)
	if err := h.bindShared(ctx); err != nil {
		return err
	}
	if isNew {
		_, err = h.store.propose(ctx, h.id, &fsm.BindFiles{Files: record.Files{ID: h.id, Node: h.store.c.Self, Home: true, FirstUsed: h.firstUsed}})
	}
	return err
}

// bindShared binds the upstream to this node, if the process needs more than the shared binding has.
func (h *Home) bindShared(ctx context.Context) error {
	if !h.needsNode && len(h.found.Paths) == 0 {
		return nil
	}
	shared := h.store.Shared(h.id.Alias)
	if shared.Node != "" && shared.Node != h.store.c.Self {
		return h.verify()
	}
	lacks := func(path string) bool { return !slices.Contains(shared.Paths, path) }
	firstWrite := h.found.Written && !shared.Written
	newPath := len(shared.Paths) < record.MaxFilePaths && slices.ContainsFunc(h.found.Paths, lacks)
	if shared.Node != "" && !firstWrite && !newPath {
		return nil
	}
	err := h.store.bindPaths(ctx, h.found)
	own, _ := h.store.binding(h.own) // on error, it names no node
	if fault.Of(err) == fault.Conflict && own.Node == h.store.c.Self {
		return nil // another node was first, and the user stays with the home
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
		if !p.changed(a) {
			return false
		}
		h.found.Written = true
		if !slices.Contains(h.found.Paths, p.path) {
			h.found.Paths = append(h.found.Paths, p.path)
		}
		return true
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
	if h.closed {
		return
	}
	h.closed = true
	defer s.requestReview(keyOf(h.id))

	var err error
	if h.cache != "" && !h.abandoned.Load() {
		err = h.releaseCache()
	}

	h.requests++
	err = errors.Join(err, h.check(ctx))
	h.paths = nil

	// Until now, CloseSlot had to find h and wait for the binding.
	s.disk.acquire()
	defer s.disk.release()
	s.remove(h)
	if err == nil {
		err = s.forgetDeleted(h.found)
	}
	if err != nil && !h.abandoned.Load() {
		s.c.Logger.Warn("cannot bind the files of a stopped process yet", "upstream", h.id.Alias, "error", err)
		s.requestReview(keyOf(h.found.ID))
	}
}

// CloseSlot closes the homes of a slot whose process has exited. Call it before another node can start that process.
func (s *Store) CloseSlot(ctx context.Context, alias, slot string) {
	s.disk.acquire()
	list := slices.Clone(s.slots[key{alias, slot}])
	s.disk.release()
	for _, h := range list {
		if h.process.Load() != nil {
			h.Close(ctx)
		}
	}
}

// add records that the process of h runs. s.disk must be held.
func (s *Store) add(h *Home) {
	owner := keyOf(h.id)
	slot := key{h.id.Alias, h.slot}
	s.open[owner] = append(s.open[owner], h)
	s.slots[slot] = append(s.slots[slot], h)
}

// remove undoes add. It can be called repeatedly. s.disk must be held.
func (s *Store) remove(h *Home) {
	if !slices.Contains(s.open[keyOf(h.id)], h) {
		return
	}
	close(h.ended)
	s.open.remove(keyOf(h.id), h)
	s.slots.remove(key{h.id.Alias, h.slot}, h)
}

// A homeIndex lists homes by a key.
type homeIndex map[key][]*Home

func (index homeIndex) remove(k key, h *Home) {
	index[k] = slices.DeleteFunc(index[k], func(other *Home) bool { return other == h })
	if len(index[k]) == 0 {
		delete(index, k)
	}
}
