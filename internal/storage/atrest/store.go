package atrest

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// A Mode selects how new data is written. Sealed data is readable in either mode.
type Mode string

// The zero Mode means that encryption was never configured for the node.
const (
	Encrypt Mode = "encrypt"
	Decrypt Mode = "decrypt"
)

// Settings holds the encryption configuration.
type Settings struct {
	Mode   Mode
	Cipher seal.Cipher // cipher for new data keys; None means AES-GCM
	Roots  seal.Ring   // root keys that seal and open the data keys
}

// A Store holds the data keys of one data directory and encrypts and decrypts with them. It is safe
// for concurrent use, except that calls to Follow, Refresh, Settle and Remove must be serialized.
type Store struct {
	place    Place
	settings Settings
	fs       *sealingFS
	pieces   pieces

	set     atomic.Pointer[keySet]
	retired atomic.Pointer[[]seal.Key] // keys dropped from disk, retained for reads in progress
	removed atomic.Bool                // all data is plaintext and KeysFile is deleted

	saving    sync.Mutex
	refreshed bool // this process has sealed KeysFile for every root key

	total, done atomic.Int64 // progress of the running Settle, in bytes
}

func newStore(p Place, s Settings, set keySet) *Store {
	s.Cipher = cmp.Or(s.Cipher, seal.AESGCM)
	store := &Store{place: p, settings: s}
	store.fs = newSealingFS(p.FS, store)
	store.set.Store(&set)
	store.retired.Store(new([]seal.Key))
	return store
}

// New returns a Store with a new key that exists only in memory. Its files are unreadable after the
// process exits, unless SaveTo has saved the key.
func New(disk vfs.FS, s Settings) (*Store, error) {
	s.Mode = Encrypt
	set, err := keySet{}.with(cmp.Or(s.Cipher, seal.AESGCM))
	if err != nil {
		return nil, err
	}
	return newStore(Place{FS: disk}, s, set), nil
}

// Create generates the first data key for a directory. Set used if the directory already holds
// plaintext data.
func Create(p Place, s Settings, used bool) (*Store, error) {
	store, err := New(p.FS, s)
	if err != nil {
		return nil, err
	}
	store.place = p
	set := *store.set.Load()
	set.plain, set.plainLog = used, used
	if err := store.save(set); err != nil {
		return nil, err
	}
	return store, store.adoptImported()
}

// Open reads the data keys of a directory and prepares the directory for s.Mode. With the zero Mode
// it changes nothing, which suits offline commands. The error has kind Unavailable if a root key
// that could open the data keys does not respond.
func Open(p Place, s Settings) (*Store, error) {
	set, err := p.read(s.Roots)
	if err != nil {
		return nil, err
	}
	store := newStore(p, s, set)
	if s.Mode == "" {
		return store, nil
	}
	if err := p.FS.Remove(p.FS.PathJoin(p.Dir, copyFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := store.adoptImported(); err != nil {
		return nil, err
	}
	set = *store.set.Load()
	switch cipher := store.settings.Cipher; {
	case s.Mode == Decrypt && !(set.plain && set.plainLog):
		set.plain, set.plainLog = true, true
		return store, store.save(set)
	case s.Mode == Encrypt && set.current().Cipher() != cipher:
		if set, err = set.with(cipher); err != nil {
			return nil, err
		}
		return store, store.save(set)
	}
	return store, nil
}

// FS returns a file system that seals the files it writes and reads both sealed and plaintext
// files.
func (s *Store) FS() vfs.FS { return s.fs }

// Sealing reports whether new data is sealed.
func (s *Store) Sealing() bool { return s.settings.Mode != Decrypt }

// replaceExposedKey returns set with a new current key, for use when a root key is removed or recreated. The
// earlier root key could be stolen, and it still opens every earlier copy of KeysFile. The limit on data keys
// is not an error, because the change can be part of a recovery.
func (s *Store) replaceExposedKey(set keySet) (keySet, error) {
	if set.current().ID() != s.target() || len(set.keys) >= maxKeys {
		return set, nil
	}
	return set.with(set.current().Cipher())
}

// save writes set, sealed for the root keys that respond, and then makes it the active set. If that removes a
// root key, save also creates a data key.
func (s *Store) save(set keySet) (err error) {
	s.saving.Lock()
	defer s.saving.Unlock()
	wanted := s.settings.Roots.Wanted()
	if slices.ContainsFunc(set.sealedFor, func(id seal.KeyID) bool { return !slices.Contains(wanted, id) }) {
		if set, err = s.replaceExposedKey(set); err != nil {
			return err
		}
	}
	if err := s.place.write(s.settings.Roots, &set); err != nil {
		return err
	}
	s.set.Store(&set)
	s.refreshed = seal.SameKeys(set.sealedFor, wanted)
	return nil
}

// saveDeferrable is like save, for changes that can be postponed. It returns an error without
// saving if a root key that opens the current file is unresponsive, because that key could not open
// the new file.
func (s *Store) saveDeferrable(set keySet) error {
	answering := s.settings.Roots.Answering()
	for _, id := range s.settings.Roots.Wanted() {
		if slices.Contains(set.sealedFor, id) && !slices.Contains(answering, id) {
			return fault.New(fault.Unavailable, "%s was not updated: it is sealed for root key %v, which is unavailable", KeysFile, id).
				WithStep(fault.StepConfigure).
				WithHint("run mcpraft keys test to see why; if the key is permanently lost, remove it from keys.root and restart the node")
		}
	}
	return s.save(set)
}

// SaveTo writes the data keys to a directory that will hold files of this Store.
func (s *Store) SaveTo(p Place) error {
	set := *s.set.Load()
	return p.write(s.settings.Roots, &set)
}

// Refresh reseals the data keys for the configured root keys, so that a removed root key can no
// longer open them. It does so once per process, and again whenever a root key has been rotated
// under the same name.
func (s *Store) Refresh(ctx context.Context) error {
	s.saving.Lock()
	refreshed := s.refreshed
	s.saving.Unlock()
	if s.removed.Load() {
		return nil
	}
	if s.hasOutdatedRoot(ctx) {
		set, err := s.replaceExposedKey(*s.set.Load())
		if err != nil {
			return err
		}
		return s.saveDeferrable(set)
	}
	if refreshed {
		return nil
	}
	return s.saveDeferrable(*s.set.Load())
}

// hasOutdatedRoot reports whether a root key was recreated. It checks such a key twice, because a KMS that fails
// intermittently could otherwise cause a needless re-encryption of the disk.
func (s *Store) hasOutdatedRoot(ctx context.Context) bool {
	head := s.set.Load().head
	s.settings.Roots.Answering() // Outdated skips a root that has not been used yet
	outdated := s.settings.Roots.Outdated(ctx, head)
	return slices.ContainsFunc(s.settings.Roots.Roots(), func(root *seal.Root) bool {
		return slices.Contains(outdated, root.ID()) && errors.Is(root.Check(ctx, head), seal.ErrOutdated)
	})
}

// Follow creates a new data key if generation differs from the generation of the current key. The
// first key adopts the first generation passed to Follow.
func (s *Store) Follow(generation uint32) (err error) {
	set := *s.set.Load()
	if !s.Sealing() || generation == set.generation {
		return nil
	}
	if set.generation != 0 {
		if set, err = set.with(s.settings.Cipher); err != nil {
			return err
		}
	}
	set.generation = generation
	return s.saveDeferrable(set)
}

// PlainLog reports whether the Raft log file may hold plaintext entries.
func (s *Store) PlainLog() bool { return s.set.Load().plainLog }

// LogSealed records that the Raft log is in a file that has never held a plaintext entry.
func (s *Store) LogSealed() error {
	set := *s.set.Load()
	set.plainLog = false
	return s.save(set)
}

// Remove deletes the data keys from disk. Call it only after Settle has succeeded in Decrypt mode.
func (s *Store) Remove() error {
	if err := s.place.FS.Remove(s.place.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := durable.SyncDir(s.place.FS, s.place.Dir); err != nil {
		return err
	}
	s.removed.Store(true)
	return nil
}

// find returns the data key with the given ID.
func (s *Store) find(id seal.KeyID) (seal.Key, bool) {
	for _, keys := range [][]seal.Key{s.set.Load().keys, *s.retired.Load()} {
		if i := slices.IndexFunc(keys, func(k seal.Key) bool { return k.ID() == id }); i >= 0 {
			return keys[i], true
		}
	}
	return seal.Key{}, false
}

// target returns the ID of the key that seals new data, or zero if new data is plaintext.
func (s *Store) target() seal.KeyID {
	if !s.Sealing() {
		return seal.KeyID{}
	}
	return s.set.Load().current().ID()
}

// A Report describes the encryption status of a directory. It exposes no secrets.
type Report struct {
	Keys       []seal.Key   // data keys on disk, current key last; empty if all data is plaintext
	Generation uint32       // generation of the current key
	SealedFor  []seal.KeyID // root keys that can open the data keys
	Head       []byte       // header of KeysFile
	Plain      bool         // some data may be plaintext
	Settled    bool         // all data matches the mode and the current key
	Percent    int          // progress toward Settled
}

// Report returns the current status. It is cheap and performs no I/O.
func (s *Store) Report() Report {
	if s.removed.Load() {
		return Report{Plain: true, Settled: true, Percent: 100}
	}
	set := s.set.Load()
	r := Report{
		Keys: set.keys, Generation: set.generation, SealedFor: set.sealedFor, Head: set.head,
		Plain: set.plain || set.plainLog, Settled: s.settled() && !set.plainLog, Percent: 100,
	}
	if !r.Settled {
		r.Percent = int(min(99, 100*s.done.Load()/max(1, s.total.Load())))
	}
	return r
}

// settled reports whether Settle has nothing to do.
func (s *Store) settled() bool {
	if !s.Sealing() {
		return s.removed.Load()
	}
	set := s.set.Load()
	return len(set.keys) == 1 && !set.plain
}

// damaged returns an Integrity error for data that fails verification.
func damaged(format string, args ...any) *fault.Error {
	return fault.New(fault.Integrity, format, args...).WithHint("check the disk, then move the data directory aside (mcpraft offline move-aside) and start the node; it rejoins and gets its data from its peers")
}
