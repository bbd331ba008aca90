package raftnode

import (
	"errors"
	"os"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/atrest"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// Founding says what Found shall make of a restored state.
type Founding struct {
	State string        // directory of the state, complete; it is moved away
	Node  string        // name of the node that begins the cluster
	Disk  record.ID     // of its data directory; the state's membership must be SoleVoter(Node, Disk)
	Keys  *atrest.Store // that the state was sealed by; nil: it is plain
}

// Found makes a restored state the data directory of a node that has none: an
// empty log, and the state's cluster and timeline. The directory must not exist,
// be empty, or be that of a node that never belonged to a cluster. It is built beside its place and appears by one rename.
func Found(c OfflineConfig, f Founding) (Adopted, error) {
	c = c.withDefaults()
	if err := record.ValidNode(f.Node); err != nil {
		return Adopted{}, err
	}
	if err := CanFound(c); err != nil {
		return Adopted{}, err
	}
	meta, err := recoveredMeta(dataFS(c.FS, f.Keys), f.State)
	if err != nil {
		return Adopted{}, err
	}
	if string(meta.Configuration) != string(SoleVoter(f.Node, f.Disk)) {
		return Adopted{}, fault.New(fault.Invalid, "the state in %s was not restored for node %s on disk %s", f.State, f.Node, f.Disk.Short())
	}
	rec := identityRecord{
		Format: identityMajor, Node: f.Node, Disk: f.Disk, Cluster: meta.ClusterName,
		ClusterID: meta.ClusterID, Timeline: meta.Timeline, Created: c.Now().UTC(),
	}
	o := &Offline{c: c, keys: f.Keys}
	if err := o.build(c.Dir+adoptingSuffix, f.State, rec, meta, meta.Term); err != nil {
		return Adopted{}, err
	}
	if err := c.FS.RemoveAll(c.Dir); err != nil { // nothing is in it, as CanFound found
		return Adopted{}, fault.New(fault.Conflict, "%s cannot be replaced: %w", c.Dir, err).
			WithHint("name a directory below it, and node.data_dir with it")
	}
	if err := failpoint.Eval("raftnode/found"); err != nil {
		return Adopted{}, err
	}
	if err := c.FS.Rename(c.Dir+adoptingSuffix, c.Dir); err != nil {
		return Adopted{}, err
	}
	return Adopted{Timeline: meta.Timeline, Index: meta.Index, Term: meta.Term}, syncDir(c.FS, c.FS.PathDir(c.Dir))
}

// CanFound is a Conflict when the directory of c holds anything but what a node makes that waits
// for a cluster.
func CanFound(c OfflineConfig) error {
	c = c.withDefaults()
	names, err := c.FS.List(c.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if len(names) > 0 {
		if unused, err := unusedNode(c); unused || err != nil {
			return err
		}
		return fault.New(fault.Conflict, "%s is not empty: it holds %s", c.Dir, names[0]).
			WithHint("a restore begins a cluster in a new directory; move the old one away, and keep it")
	}
	return nil
}

// unusedNode reports whether the directory is that of a node that never belonged to a cluster:
// one that was started before its restore. While it runs, that is an error.
func unusedNode(c OfflineConfig) (bool, error) {
	o, err := lockOffline(c)
	if fault.Of(err) == fault.NotFound {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer o.ident.close()
	if !o.Identity().ClusterID.IsZero() {
		return false, nil
	}
	log, err := c.ReadLog(c.FS.PathJoin(c.Dir, logDir), nil) // an empty one needs no keys
	if err != nil {
		return false, err
	}
	defer log.Close()
	tail, err := log.Tail()
	return tail.LastIndex == 0, err
}
