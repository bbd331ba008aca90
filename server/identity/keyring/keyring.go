package keyring

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/reload"
)

// MACBytes is the length of the result of KeyRing.MAC: a 2-byte key ID followed by the first 14
// bytes of an HMAC-SHA-256.
const MACBytes = 16

const macIDBytes = 2

// A Reader reads the replicated state. *raftnode.Node implements it.
type Reader interface {
	// Read returns a view with the freshness that o requests. The caller must close it.
	Read(ctx context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error)
}

// A KeyRing is this node's copy of the cluster's keys. Run keeps it in sync with the replicated
// record. It cannot sign, seal or verify anything until the record is first loaded, so wait for
// Ready. It is safe for concurrent use.
type KeyRing struct {
	root   atomic.Pointer[seal.Ring]
	reread func() (seal.Ring, error) // nil if the root keys never change
	reader Reader
	log    *slog.Logger
	keys   atomic.Pointer[keys]
	wake   chan struct{}
	loaded chan struct{} // closed after the first successful load
	once   sync.Once
	loads  func() // called after new keys are loaded, or the keys become outdated

	awaitsRestore func() error // see Options.AwaitsRestore

	problem atomic.Pointer[error] // error from the last load; nil if it succeeded
}

// keys holds the keys from one revision of the key ring record.
type keys struct {
	revision uint64
	byID     map[uint32]*ringKey
	current  *ringKey
	hashes   sync.Pool      // of the current key, because every event of a stream needs a MAC
	sealing  seal.Ring      // current key only; other nodes may not have the upcoming key
	opening  seal.Ring      // all keys
	signers  []assertionKey // the current key first
	report   Report
	replaced chan struct{} // closed when a newer revision is loaded
	outdated atomic.Bool   // the replica has a newer revision that this node failed to open
}

// Options holds the optional settings of a KeyRing.
type Options struct {
	// Reread, if not nil, reads the root keys again when they do not open the stored ring.
	Reread func() (seal.Ring, error)
	// AwaitsRestore, if not nil, returns an error while this node has no data and waits for a restore.
	AwaitsRestore func() error
	// OnLoad, if not nil, is called after new keys are loaded, or the keys become outdated.
	OnLoad func()
	Logger *slog.Logger // nil discards logs
}

// New returns a KeyRing for a node with the given root keys. It is empty until Run loads the record.
func New(root seal.Ring, reader Reader, o Options) *KeyRing {
	k := &KeyRing{
		reader: reader, reread: o.Reread, awaitsRestore: o.AwaitsRestore, loads: o.OnLoad,
		log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), wake: make(chan struct{}, 1), loaded: make(chan struct{}),
	}
	if k.loads == nil {
		k.loads = func() {}
	}
	if k.awaitsRestore == nil {
		k.awaitsRestore = func() error { return nil }
	}
	k.root.Store(&root)
	return k
}

// Run reloads the key ring whenever its record changes, until ctx is done.
func (k *KeyRing) Run(ctx context.Context) error {
	return reload.Follow(ctx, k.wake, k.Load)
}

// Load reads the record once, and retains a failure for Err.
func (k *KeyRing) Load(ctx context.Context) error {
	err := k.load(ctx)
	if err != nil && ctx.Err() == nil {
		k.report(err)
	}
	return err
}

// Changed wakes Run to reload the record. It does not block.
func (k *KeyRing) Changed() {
	wait.Wake(k.wake)
}

// report stores err for Err and logs it, unless it repeats the previous error.
func (k *KeyRing) report(err error) {
	old := k.problem.Swap(&err)
	if old != nil && (*old).Error() == err.Error() {
		return
	}
	if fault.Of(err) == fault.NotFound {
		k.log.Debug("waiting for the key ring", "err", err)
		return
	}
	k.log.Error("cannot load the key ring", "err", err)
}

// load reads and opens the record. If it cannot open a new revision, the previous keys become outdated.
func (k *KeyRing) load(ctx context.Context) error {
	stored, err := readRing(ctx, k.reader, raftnode.Any)
	if err != nil {
		return err
	}
	old := k.keys.Load()
	if old != nil && old.revision == stored.Revision {
		old.outdated.Store(false)
		k.problem.Store(nil)
		return nil
	}
	var loaded *keys
	r, err := k.open(stored)
	if err == nil {
		loaded, err = newKeys(r, stored.Revision)
	}
	if err != nil {
		k.report(err) // first, because errNoKeys needs the cause
		if old != nil && !old.outdated.Swap(true) {
			k.loads()
		}
		return err
	}
	loaded.replaced = make(chan struct{})
	loaded.report = reportOf(r, stored.Sealed, loaded.replaced)
	k.keys.Store(loaded)
	if old != nil {
		close(old.replaced)
	}
	k.problem.Store(nil)
	k.once.Do(func() { close(k.loaded) })
	k.loads()
	k.log.Info("key ring loaded", "revision", stored.Revision, "key", loaded.current.ID, "keys", len(r.Keys))
	return nil
}

// readRing reads the key ring record. It returns fault.NotFound until the leader has created the
// record.
func readRing(ctx context.Context, reader Reader, mode raftnode.ReadMode) (record.KeyRing, error) {
	view, _, err := reader.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return record.KeyRing{}, err
	}
	defer view.Close()
	return view.KeyRing()
}

func newKeys(r ring, revision uint64) (*keys, error) {
	k := &keys{revision: revision, byID: make(map[uint32]*ringKey, len(r.Keys)), current: r.current()}
	var all []seal.Key
	for i := range r.Keys {
		one := &r.Keys[i]
		k.byID[one.ID] = one
		if one.hashesOnly() {
			continue
		}
		sealers, err := seal.ParseKeys(one.Sealer)
		if err != nil {
			return nil, fault.New(fault.Integrity, "cannot parse key %d of the key ring: %w", one.ID, err)
		}
		all = append(all, sealers...)
		k.signers = append(k.signers, newAssertionKey(one))
		if one == k.current {
			k.sealing = seal.NewRing(sealers...)
			slices.Reverse(k.signers)
		}
	}
	k.opening = seal.NewRing(all...)
	return k, nil
}

// Ready waits until the keys are loaded or ctx is done.
func (k *KeyRing) Ready(ctx context.Context) error {
	select {
	case <-k.loaded:
		return nil
	default:
	}
	select {
	case <-k.loaded:
		return nil
	case <-ctx.Done():
		return errors.Join(k.Err(), ctx.Err())
	}
}

// Loaded reports whether this node has keys that can issue and verify credentials. Outdated keys cannot,
// because the revision that the node failed to open may revoke them.
func (k *KeyRing) Loaded() bool {
	known := k.keys.Load()
	return known != nil && !known.outdated.Load()
}

// CatchUp waits until the keys are at least as new as the local replica was at the call.
func (k *KeyRing) CatchUp(ctx context.Context) error {
	stored, err := readRing(ctx, k.reader, raftnode.Any)
	if err == nil {
		err = k.Ready(ctx)
	}
	for err == nil {
		known := k.keys.Load()
		if known.revision >= stored.Revision {
			break
		}
		select {
		case <-known.replaced:
		case <-ctx.Done():
			err = fmt.Errorf("cannot load the latest keys: %w", ctx.Err())
		}
	}
	return err
}

// Err returns an error if this node has no keys or cannot load the latest keys.
func (k *KeyRing) Err() error {
	if p := k.problem.Load(); p != nil && fault.Of(*p) != fault.NotFound {
		return *p
	}
	if err := k.awaitsRestore(); err != nil {
		return err
	}
	if k.keys.Load() == nil {
		return fault.New(fault.Unavailable, "this node does not have the cluster's keys yet").
			WithHint("wait for the cluster to form; the leader then creates the keys")
	}
	return nil
}

var errReloaded = errors.New("they have just been reloaded")

// errNoKeys wraps Err as fault.Unavailable, so that a client does not mistake this node's missing
// keys for a problem with its credentials.
func (k *KeyRing) errNoKeys() error {
	if err := k.awaitsRestore(); err != nil {
		return err
	}
	return fault.New(fault.Unavailable, "this node cannot use the cluster's keys: %w", cmp.Or(k.Err(), errReloaded)).
		WithHint("use another node, or try again; with the bootstrap token in MCPRAFT_TOKEN, the status command shows the cause").After(time.Second)
}

// MAC returns a MAC of MACBytes bytes that covers parts, including their order and boundaries.
// purpose must be a constant string that is unique to this use. MAC returns nil until the keys are
// loaded.
func (k *KeyRing) MAC(purpose string, parts ...[]byte) []byte {
	known := k.keys.Load()
	if known == nil {
		return nil
	}
	h, ok := known.hashes.Get().(hash.Hash)
	if !ok {
		h = known.current.newHash()
	}
	defer known.hashes.Put(h)
	h.Reset()
	return known.current.macWith(h, purpose, parts)
}

// MACs returns the result of MAC under every key of the ring, in no particular order. It finds records
// that were indexed before a rotation. It includes keys that Verify rejects, so it must not be used to
// authenticate.
func (k *KeyRing) MACs(purpose string, parts ...[]byte) (macs [][]byte) {
	if known := k.keys.Load(); known != nil {
		for _, key := range known.byID {
			if !key.hashesOnly() {
				macs = append(macs, key.mac(purpose, parts))
			}
		}
	}
	return macs
}

// Verify reports whether mac is valid for purpose and parts under the current key, the upcoming
// key, or a key that was retired within Grace.
func (k *KeyRing) Verify(purpose string, mac []byte, parts ...[]byte) bool {
	known := k.keys.Load()
	if known == nil || len(mac) != MACBytes {
		return false
	}
	for _, key := range known.byID {
		if uint16(key.ID) == binary.BigEndian.Uint16(mac) && !key.hashesOnly() && !key.expired() {
			return subtle.ConstantTimeCompare(key.mac(purpose, parts), mac) == 1
		}
	}
	return false
}

// Revision returns the revision of the loaded keys, or 0 if there are none. A cached result of Verify
// must not be used after the revision changes.
func (k *KeyRing) Revision() uint64 {
	if known := k.keys.Load(); known != nil {
		return known.revision
	}
	return 0
}

// Seal encrypts a secret of at most seal.MaxValueBytes. purpose identifies the kind of secret and
// aad the specific secret. Open requires the same values.
func (k *KeyRing) Seal(purpose string, aad, plaintext []byte) ([]byte, error) {
	known := k.keys.Load()
	if known == nil {
		return nil, k.Err()
	}
	if known.outdated.Load() {
		return nil, k.errNoKeys()
	}
	return known.sealing.Seal(purpose, aad, plaintext)
}

// Open returns the plaintext of a value from Seal. After Grace, a retired key opens only the values
// in the replicated state, so that a stolen key cannot forge cookies for longer than that. The
// error is Forbidden if the key is gone or expired, Integrity if the value does not verify, and
// Unavailable if this node has no keys. Outdated keys open only the values in the replicated state.
func (k *KeyRing) Open(purpose string, aad, sealed []byte) ([]byte, error) {
	known := k.keys.Load()
	if known == nil || !isStored(purpose) && known.outdated.Load() {
		return nil, k.errNoKeys()
	}
	if !isStored(purpose) && known.sealedByExpiredKey(sealed) {
		return nil, fault.New(fault.Forbidden, "cannot open the value: its key has expired")
	}
	return known.opening.Open(purpose, aad, sealed)
}

func (k *keys) sealedByExpiredKey(sealed []byte) bool {
	id, _ := seal.SealedBy(sealed) // Open reports a malformed value
	for _, key := range k.byID {
		if !key.hashesOnly() && key.expired() && key.sealsAny(map[seal.KeyID]bool{id: true}) {
			return true
		}
	}
	return false
}

// expired reports whether k was revoked, or retired more than Grace ago.
func (k *ringKey) expired() bool { return k.Retired != 0 && time.Since(k.Retired.Time()) > Grace }

func (k *ringKey) mac(purpose string, parts [][]byte) []byte {
	return k.macWith(k.newHash(), purpose, parts)
}

func (k *ringKey) newHash() hash.Hash { return hmac.New(sha256.New, k.MAC) }

func (k *ringKey) macWith(h hash.Hash, purpose string, parts [][]byte) []byte {
	mac := binary.BigEndian.AppendUint16(make([]byte, 0, macIDBytes+sha256.Size), uint16(k.ID))
	return sumParts(h, mac, purpose, parts)[:MACBytes]
}

// hmac appends to dst the HMAC of purpose and parts, each prefixed with its length.
func (k *ringKey) hmac(dst []byte, purpose string, parts [][]byte) []byte {
	return sumParts(k.newHash(), dst, purpose, parts)
}

func sumParts(h hash.Hash, dst []byte, purpose string, parts [][]byte) []byte {
	var length [8]byte
	write := func(part []byte) {
		binary.BigEndian.PutUint64(length[:], uint64(len(part)))
		h.Write(length[:])
		h.Write(part)
	}
	write([]byte(purpose))
	for _, part := range parts {
		write(part)
	}
	return h.Sum(dst)
}

// Current reports whether sealed was sealed with the current key.
func (k *KeyRing) Current(sealed []byte) bool {
	known := k.keys.Load()
	if known == nil {
		return false
	}
	id, err := seal.SealedBy(sealed)
	if err != nil {
		return false
	}
	_, ok := known.sealing.Find(id)
	return ok
}
