package raftnode

import (
	"errors"
	"iter"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/wal"
)

// adoptingSuffix names the sibling of the data directory in which releases up to 0.5 built a restore.
const adoptingSuffix = ".new"

// OfflineConfig describes how to open a stopped node's data directory.
type OfflineConfig struct {
	Dir     string
	FS      vfs.FS                                                    // nil means the OS file system
	Roots   seal.Ring                                                 // root keys; needed if the directory is sealed
	ReadLog func(dir string, keys logstore.Sealer) (LogReader, error) // opens the log under dir read-only (keys may be nil); nil means bbolt
	OpenLog func(dir string) (logstore.Base, error)                   // creates a log under dir; nil means bbolt
	Now     func() time.Time                                          // dates the new directory; nil means time.Now

	FreeDisk func() (free, total uint64, err error) // returns the space on Dir's file system; nil means statfs
}

// A LogReader reads a stopped node's log.
type LogReader interface {
	Tail() (logstore.Tail, error)
	Entries(from uint64) iter.Seq2[raft.Log, error]
	Close() error
}

func (c OfflineConfig) withDefaults() OfflineConfig {
	if c.FS == nil {
		c.FS = vfs.Default
	}
	if c.ReadLog == nil {
		c.ReadLog = func(dir string, keys logstore.Sealer) (LogReader, error) {
			return logstore.OpenReadOnly(filepath.Join(dir, logFile), keys)
		}
	}
	if c.OpenLog == nil {
		c.OpenLog = openBolt
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if dir := c.Dir; c.FreeDisk == nil {
		c.FreeDisk = func() (uint64, uint64, error) { return statfs(dir) }
	}
	return c
}

// Offline is a stopped node's data directory, locked so that the node cannot start. It is not safe
// for concurrent use.
type Offline struct {
	c     OfflineConfig
	ident *identity
	keys  *atrest.Store // nil if nothing is sealed
	log   LogReader
}

// OpenOffline opens a stopped node's data directory. It returns Conflict if the node is running and
// NotFound if the directory holds no node data. It never changes whether the directory is
// encrypted.
func OpenOffline(c OfflineConfig) (*Offline, error) {
	o, err := lockOffline(c.withDefaults())
	if err != nil {
		return nil, err
	}
	if err := o.open(); err != nil {
		return nil, errors.Join(err, o.c.give(o.c.Dir, offlineFiles...), o.ident.close())
	}
	return o, nil
}

func lockOffline(c OfflineConfig) (*Offline, error) {
	if err := c.checkLinks(); err != nil {
		return nil, err
	}
	rec, err := readIdentity(c.FS, c.Dir)
	if err != nil {
		return nil, err
	}
	ident, err := openIdentity(c.FS, c.Dir, rec.Node, rec.Cluster, c.Now())
	return &Offline{c: c, ident: ident}, err
}

func readIdentity(fs vfs.FS, dir string) (rec identityRecord, err error) {
	if err = readJSON(fs, fs.PathJoin(dir, identityFile), &rec); errors.Is(err, os.ErrNotExist) {
		err = fault.New(fault.NotFound, "%s is not a node's data directory: it has no %s", dir, identityFile)
	}
	if rec.Unfinished != nil {
		err = rec.Unfinished.err(dir)
	}
	return rec, err
}

// open loads the data keys, if any, and opens the log.
func (o *Offline) open() error {
	sealedFor, err := o.ident.sealedFor()
	if err != nil {
		return err
	}
	var sealer logstore.Sealer
	if sealedFor != nil {
		if o.keys, err = openDataKeys(o.ident.place(), sealedFor, o.c.Roots); err != nil {
			return err
		}
		sealer = o.keys
	}
	o.log, err = o.c.ReadLog(o.c.FS.PathJoin(o.c.Dir, logDir), sealer)
	return err
}

func openDataKeys(p atrest.Place, sealedFor []seal.KeyID, roots seal.Ring) (*atrest.Store, error) {
	if len(roots.Openers()) == 0 {
		return nil, fault.New(fault.Forbidden, "data directory %s is encrypted for the root keys %v, but no root key was provided", p.Dir, sealedFor).
			WithHint("pass the node's configuration with --config")
	}
	return atrest.Open(p, atrest.Settings{Roots: roots})
}

// ReadDataKeys returns dir's data keys for reading sealed files, or nil if dir is not sealed. It is
// safe to call while the node is running.
func ReadDataKeys(dir string, roots seal.Ring) (*atrest.Store, error) {
	rec, err := readIdentity(vfs.Default, dir)
	if err != nil {
		return nil, err
	}
	id := &identity{fs: vfs.Default, dir: dir, rec: rec}
	sealedFor, err := id.sealedFor()
	if sealedFor == nil || err != nil {
		return nil, err
	}
	return openDataKeys(id.place(), sealedFor, roots)
}

// FS returns the file system for reading the state. A state passed to Adopt must be written through
// it too.
func (o *Offline) FS() vfs.FS { return dataFS(o.c.FS, o.keys) }

// DataKeys returns the directory's data keys, or nil if it is not sealed.
func (o *Offline) DataKeys() *atrest.Store { return o.keys }

// Close closes the log and unlocks the directory, so that the node can start. If root runs this
// process, Close gives the files that it wrote to the directory's owner.
func (o *Offline) Close() error {
	return errors.Join(o.log.Close(), o.c.give(o.c.Dir, offlineFiles...), o.ident.close())
}

// InCluster reports whether dir belongs to a node that has joined a cluster. It is safe to call
// while the node is running.
func InCluster(dir string) bool {
	var rec identityRecord
	return readJSON(vfs.Default, filepath.Join(dir, identityFile), &rec) == nil && !rec.ClusterID.IsZero()
}

// Owner returns the names of the node and cluster that own a data directory, which can be in use.
func Owner(dir string) (node, cluster string, err error) {
	var rec identityRecord
	err = readJSON(vfs.Default, filepath.Join(dir, identityFile), &rec)
	if rec.Unfinished != nil {
		err = rec.Unfinished.err(dir)
	}
	return rec.Node, rec.Cluster, err
}

// OfflineIdentity identifies the node and cluster that own a data directory.
type OfflineIdentity struct {
	Node, Cluster string
	Disk          record.ID
	ClusterID     record.ID
	Timeline      record.Timeline
}

// Identity returns the identity recorded in the data directory.
func (o *Offline) Identity() OfflineIdentity {
	r := o.ident.get()
	return OfflineIdentity{Node: r.Node, Cluster: r.Cluster, Disk: r.Disk, ClusterID: r.ClusterID, Timeline: r.Timeline}
}

// StateDir returns the state machine's directory.
func (o *Offline) StateDir() string { return o.c.FS.PathJoin(o.c.Dir, stateDir) }

// Tail returns the bounds of the log.
func (o *Offline) Tail() (logstore.Tail, error) { return o.log.Tail() }

// Entries iterates over the state-changing entries, starting at index from. It includes uncommitted
// entries, because the commit index is unknown without a running cluster.
func (o *Offline) Entries(from uint64) iter.Seq2[wal.Entry, error] {
	return func(yield func(wal.Entry, error) bool) {
		for l, err := range o.log.Entries(from) {
			e, ok := walEntry(&l)
			if err == nil && !ok {
				continue
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// NewDisk returns a random disk ID for a new data directory.
func NewDisk() record.ID { return newID() }

// SoleVoter returns the configuration of a single-node cluster, encoded as the state machine stores
// it.
func SoleVoter(node string, disk record.ID) []byte {
	id := serverID(node, disk)
	return raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{
		{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)},
	}})
}

// Adoption describes the recovered state that Adopt turns into a data directory.
type Adoption struct {
	State string    // directory with the complete state; Adopt moves it
	Disk  record.ID // new disk ID; the state's membership must be SoleVoter(node, Disk)
}

// Adopted is the result of Adopt or Found.
type Adopted struct {
	PutAside string // directory that holds the previous data
	Timeline record.Timeline
	Index    uint64
	Term     uint64
}

// Adopt replaces the contents of the node's data directory with a recovered state, as [Staging.Build]
// and [Staging.Commit] do. It closes o if it succeeds.
func (o *Offline) Adopt(a Adoption) (Adopted, error) {
	s, err := o.Stage()
	if err != nil {
		return Adopted{}, err
	}
	done, err := s.install(Founding{State: a.State, Node: o.Identity().Node, Disk: a.Disk, Keys: o.keys})
	if err = errors.Join(err, s.Close()); err != nil {
		return Adopted{}, err
	}
	return done, o.Close()
}

// recoveredMeta returns the metadata of a recovered state, which also verifies that the state can
// be opened.
func recoveredMeta(fs vfs.FS, dir string) (fsm.Meta, error) {
	m, err := fsm.OpenReadOnly(dir, fsm.Options{FS: fs})
	if err != nil {
		return fsm.Meta{}, err
	}
	return m.Meta(), m.Close()
}
