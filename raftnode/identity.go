package raftnode

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"os/user"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Files in a data directory (docs/format/data-directory.md).
const (
	identityFile = "node.json"
	lockFile     = "LOCK"
	markerFile   = "installed.json"
	divergedFile = "diverged.json"
	scrubbedFile = "scrubbed.json"
	ballastFile  = "ballast"
	logDir       = "log"
	logFile      = "raft.db"
	stateDir     = "fsm"
	spoolDir     = "spool"
	maxIdentity  = 64 << 10 // size limit for each JSON file, in bytes
)

// Format versions of node.json. Both have the same fields.
const (
	identityMajor  = 1
	identitySealed = 2 // any file in the directory may be sealed; release 0.1 rejects this format
)

// identityRecord is the content of node.json, which identifies the directory's owner. Each
// directory gets a random disk ID, so a wiped node can never vote under its old identity.
type identityRecord struct {
	Format    int             `json:"format"`
	Node      string          `json:"node"`
	Disk      record.ID       `json:"disk"`
	Cluster   string          `json:"cluster"`
	ClusterID record.ID       `json:"cluster_id"` // zero until the node joins a cluster
	Timeline  record.Timeline `json:"timeline"`   // zero until the node joins a cluster
	Replica   bool            `json:"replica"`    // demoted, and excluded from automatic promotion
	Created   time.Time       `json:"created"`
	Checksum  string          `json:"checksum,omitempty"` // covers the other fields; absent in older directories

	Unfinished *unfinishedRestore `json:"unfinished_restore,omitempty"` // replaces all other fields
}

// checked returns r with its checksum set. A flipped bit in the disk ID would change the node's
// identity, and no other file records the original.
func (r identityRecord) checked() identityRecord {
	r.Checksum = ""
	text := fmt.Sprintf("%d %q %s %q %s %s %v %s", r.Format, r.Node, r.Disk, r.Cluster, r.ClusterID, r.Timeline, r.Replica, r.Created.UTC().Format(time.RFC3339Nano))
	r.Checksum = fmt.Sprintf("%08x", crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli)))
	return r
}

// identity is this node's persistent identity. The file changes only when the node joins a cluster,
// is promoted or demoted by an operator, or has encryption turned on or off.
type identity struct {
	fs      vfs.FS
	dir     string
	process record.ID
	lock    io.Closer

	mu  sync.Mutex // guards rec and the file
	rec identityRecord
}

// openIdentity locks dir and reads or creates node.json. It rejects a directory that records a
// different node name or cluster name.
func openIdentity(fs vfs.FS, dir, node, cluster string, now time.Time) (*identity, error) {
	if _, err := fs.Stat(dir); errors.Is(err, os.ErrNotExist) {
		if _, err := fs.Stat(dir + adoptingSuffix); err == nil {
			return nil, unfinished(fs, dir)
		}
	}
	lock, err := lockDir(fs, dir)
	if err != nil {
		return nil, err
	}
	_ = fs.RemoveAll(fs.PathJoin(dir, stagingDir)) // an interrupted command can have filled the volume
	id := &identity{fs: fs, dir: dir, process: newID(), lock: lock}
	if err := id.load(node, cluster, now); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return id, nil
}

// dirMode is the mode of the directories that a node creates.
const dirMode = 0o750

// lockDir locks a data directory, and creates it if it is missing.
func lockDir(fs vfs.FS, dir string) (io.Closer, error) {
	if err := durable.MkdirAll(fs, dir, dirMode); errors.Is(err, os.ErrPermission) {
		return nil, ForeignDirectory(dir, err)
	} else if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", dir, err)
	}
	lock, err := fs.Lock(fs.PathJoin(dir, lockFile))
	switch {
	case errors.Is(err, os.ErrPermission):
		return nil, ForeignDirectory(dir, err)
	case errors.Is(err, syscall.EROFS) || durable.IsFull(err):
		return nil, fault.New(fault.Conflict, "cannot write to the data directory %s: %w", dir, err).WithHint("mount a writable volume with free space there")
	case err != nil:
		return nil, fault.New(fault.Conflict, "data directory %s is in use by another process: %w", dir, err).
			WithHint("stop the other process, or use a separate data directory for this node")
	}
	return lock, nil
}

// ForeignDirectory returns the error for a data directory that belongs to another user.
func ForeignDirectory(dir string, err error) error {
	name := "USER"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	return fault.New(fault.Forbidden, "user %s, which runs this node, cannot write to the data directory %s: %v", name, dir, err).
		WithHint("to make that user the owner, run as root: install -d %s && chown -R %s: %s", shell.Quote(dir), shell.Quote(name), shell.Quote(dir))
}

// unfinished returns the error for an earlier release's recovery that stopped before it renamed the
// new data directory into place. The state was moved into that directory last, so its presence shows
// that only the rename is missing.
func unfinished(fs vfs.FS, dir string) error {
	made := dir + adoptingSuffix
	e := fault.New(fault.Conflict, "a recovery of %s did not finish", dir)
	if _, err := fs.Stat(fs.PathJoin(made, stateDir)); err != nil {
		return e.WithHint("run the recovery again from the start; or remove %s to let the node join with no data", made)
	}
	return e.WithHint("rename %s to %s, then start the node", made, dir)
}

func (id *identity) load(node, cluster string, now time.Time) error {
	err := readJSON(id.fs, id.fs.PathJoin(id.dir, identityFile), &id.rec)
	if errors.Is(err, os.ErrNotExist) {
		if _, err := id.fs.Stat(id.fs.PathJoin(id.dir, stateDir)); err == nil {
			return fault.New(fault.Integrity, "data directory %s contains state but no %s", id.dir, identityFile).
				WithHint("restore %s, or move the directory aside (mcpraft offline move-aside) to let the node rejoin with no data", identityFile)
		}
		id.rec = identityRecord{Format: identityMajor, Node: node, Disk: newID(), Cluster: cluster, Created: now.UTC()}
		return id.save()
	}
	if err != nil {
		return err
	}
	switch {
	case id.rec.Unfinished != nil:
		return id.rec.Unfinished.err(id.dir)
	case id.rec.Format != identityMajor && id.rec.Format != identitySealed:
		return fault.New(fault.Unsupported, "%s has format %d, but this binary supports up to %d", identityFile, id.rec.Format, identitySealed).
			WithHint("start the node with the release that wrote it")
	case id.rec.Checksum != "" && id.rec.Checksum != id.rec.checked().Checksum:
		return fault.New(fault.Integrity, "%s is damaged: its checksum does not match its contents", identityFile).
			WithHint("restore the file, or move the data directory aside (mcpraft offline move-aside) and let the node rejoin")
	case id.rec.Disk.IsZero():
		return fault.New(fault.Integrity, "%s has no disk id", identityFile)
	case id.rec.Node != node:
		return fault.New(fault.Conflict, "data directory %s belongs to node %q, but this is node %q", id.dir, id.rec.Node, node).
			WithHint("correct the node's name or its data directory")
	case id.rec.Cluster != cluster:
		return fault.New(fault.Conflict, "data directory %s belongs to cluster %q, but this node is configured for %q", id.dir, id.rec.Cluster, cluster).
			WithHint("correct the cluster's name or the data directory")
	}
	return nil
}

func (id *identity) save() error {
	return writeJSON(id.fs, id.dir, identityFile, id.rec.checked())
}

func (id *identity) get() identityRecord {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.rec
}

// serverID returns this node's Raft server ID, "node/disk".
func (id *identity) serverID() string {
	rec := id.get()
	return serverID(rec.Node, rec.Disk)
}

func (id *identity) peer() peer.Identity {
	rec := id.get()
	return peer.Identity{
		Cluster: rec.Cluster, ClusterID: rec.ClusterID, Timeline: rec.Timeline,
		Node: rec.Node, Disk: rec.Disk, Process: id.process,
	}
}

// adopt permanently binds this node to the cluster. It fails if the node already belongs to another
// cluster or timeline.
func (id *identity) adopt(cluster record.ID, timeline record.Timeline) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.rec.ClusterID == cluster && id.rec.Timeline == timeline {
		return nil
	}
	if !id.rec.ClusterID.IsZero() {
		return foreignCluster(id.rec, cluster, timeline)
	}
	id.rec.ClusterID, id.rec.Timeline = cluster, timeline
	return id.save()
}

func (id *identity) setReplica(on bool) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.rec.Replica == on {
		return nil
	}
	id.rec.Replica = on
	return id.save()
}

func (id *identity) setFormat(format int) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.rec.Format == format {
		return nil
	}
	rec := id.rec
	rec.Format = format
	if err := writeJSON(id.fs, id.dir, identityFile, rec.checked()); err != nil {
		return err
	}
	id.rec = rec
	return nil
}

func (id *identity) close() error { return id.lock.Close() }

// foreignCluster returns the error for a node whose record does not match the given cluster and
// timeline.
func foreignCluster(rec identityRecord, cluster record.ID, timeline record.Timeline) error {
	if rec.ClusterID == cluster {
		return fault.New(fault.Conflict, "node %s has timeline %s of cluster %s, but the cluster is on timeline %s", rec.Node, rec.Timeline, rec.Cluster, timeline).
			WithHint("the cluster was recovered to a different timeline: move this node's data directory aside (mcpraft offline move-aside) to let it rejoin with no data")
	}
	return fault.New(fault.Conflict, "node %s belongs to cluster %s (%s), not to %s", rec.Node, rec.Cluster, rec.ClusterID.Short(), cluster.Short()).
		WithHint("correct join or the data directory; clusters cannot be merged")
}

func serverID(node string, disk record.ID) string { return node + "/" + disk.String() }

// splitServerID splits a Raft server ID into node name and disk ID. ok is false if s is malformed.
func splitServerID(s string) (node string, disk record.ID, ok bool) {
	node, text, ok := strings.Cut(s, "/")
	if !ok {
		return "", record.ID{}, false
	}
	disk, err := record.ParseID(text)
	return node, disk, err == nil
}

// newID returns a random ID. crypto/rand never fails.
func newID() record.ID {
	var id record.ID
	_, _ = rand.Read(id[:])
	return id
}

// readJSON decodes one of the node's small JSON files, rejecting unknown fields.
func readJSON(fs vfs.FS, path string, v any) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxIdentity+1))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if len(data) > maxIdentity {
		return fault.New(fault.Integrity, "%s is larger than %d bytes", path, maxIdentity)
	}
	dec := json.NewDecoder(strings.NewReader(string(data)))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		return fault.New(fault.Integrity, "cannot decode %s: %w", path, err).
			WithHint("the file is damaged: restore it, or move the data directory aside (mcpraft offline move-aside) and let the node rejoin")
	}
	return nil
}

// writeJSON atomically replaces the file name in dir. A crash leaves either the old or the new
// content.
func writeJSON(fs vfs.FS, dir, name string, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	path := fs.PathJoin(dir, name)
	if err := durable.ReplaceIn(fs, path, append(data, '\n'), nil); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// removeIfExists removes path. A missing file is not an error.
func removeIfExists(fs vfs.FS, path string) error {
	if err := fs.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
