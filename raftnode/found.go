package raftnode

import (
	"errors"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// Founding describes the restored state that Found turns into a data directory.
type Founding struct {
	State string        // directory with the complete state; Found moves it
	Node  string        // name of the cluster's first node
	Disk  record.ID     // new disk ID; the state's membership must be SoleVoter(Node, Disk)
	Keys  *atrest.Store // keys that sealed the state; nil if it is unencrypted
}

// Found creates a data directory from a restored state, with an empty log and the state's cluster
// ID and timeline. The target directory must satisfy [CanFound]. Use [StageRestore] to build the state
// inside it, and to add other files.
func Found(c OfflineConfig, f Founding) (_ Adopted, err error) {
	s, err := StageRestore(c)
	if err != nil {
		return Adopted{}, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	return s.install(f)
}

func (s *Staging) install(f Founding) (Adopted, error) {
	if err := s.Begin(); err != nil {
		return Adopted{}, err
	}
	if err := s.Build(f); err != nil {
		return Adopted{}, err
	}
	return s.Commit()
}

// Build creates a complete data directory at NewDir, with a new disk ID, an empty log, and the
// state's cluster ID and timeline.
func (s *Staging) Build(f Founding) error {
	fs, dir := s.c.FS, s.NewDir()
	if err := record.ValidNode(f.Node); err != nil {
		return err
	}
	meta, err := recoveredMeta(dataFS(fs, f.Keys), f.State)
	if err != nil {
		return err
	}
	if string(meta.Configuration) != string(SoleVoter(f.Node, f.Disk)) {
		return fault.New(fault.Invalid, "the state in %s was not restored for node %s on disk %s", f.State, f.Node, f.Disk.Short())
	}
	rec, term := identityRecord{
		Format: identityMajor, Node: f.Node, Disk: f.Disk, Cluster: meta.ClusterName,
		ClusterID: meta.ClusterID, Timeline: meta.Timeline, Created: s.c.Now().UTC(),
	}, meta.Term
	if s.from != nil {
		old := s.from.Identity()
		if meta.ClusterID != old.ClusterID || meta.Timeline == old.Timeline {
			return fault.New(fault.Invalid, "the state in %s belongs to cluster %s, timeline %s: it was not recovered for node %s on disk %s",
				f.State, meta.ClusterID.Short(), meta.Timeline, f.Node, f.Disk.Short())
		}
		tail, err := s.from.Tail()
		if err != nil {
			return err
		}
		rec.Cluster, term = old.Cluster, max(term, tail.CurrentTerm)
	}
	if err := durable.MkdirAll(fs, dir, dirMode); err != nil {
		return err
	}
	base, err := s.c.OpenLog(fs.PathJoin(dir, logDir))
	if err != nil {
		return err
	}
	if err := errors.Join(base.SetUint64(keyCurrentTerm, term), base.Close()); err != nil {
		return fmt.Errorf("cannot create the new log: %w", err)
	}
	// The marker lets the startup check accept a log that lacks the state's last entry.
	if err := writeJSON(fs, dir, markerFile, marker{Index: meta.Index, Term: meta.Term}); err != nil {
		return err
	}
	if f.Keys != nil {
		rec.Format = identitySealed
		if err := f.Keys.SaveTo(atrest.Place{FS: fs, Dir: dir, Disk: rec.Disk.String()}); err != nil {
			return err
		}
	}
	if err := writeJSON(fs, dir, identityFile, rec.checked()); err != nil {
		return err
	}
	if err := failpoint.Eval("raftnode/founding"); err != nil {
		return err
	}
	s.built = Adopted{Timeline: meta.Timeline, Index: meta.Index, Term: meta.Term}
	return s.rename(f.State, fs.PathJoin(dir, stateDir))
}

// CanFound returns a Conflict error if c.Dir holds anything other than data that was moved aside, an
// interrupted restore, or the files of a stopped node that is still waiting for a cluster.
func CanFound(c OfflineConfig) error {
	s, err := StageRestore(c)
	if err != nil {
		return err
	}
	return s.Close()
}

func checkUnused(c OfflineConfig) error {
	names, err := contents(c, c.Dir)
	if err != nil {
		return err
	}
	hint := fmt.Sprintf("to keep the data and make room for the restore, run: mcpraft offline move-aside --data-dir %s", shell.Quote(c.Dir))
	switch rec, err := readIdentity(c.FS, c.Dir); {
	case rec.Unfinished != nil && rec.Unfinished.Previous == "":
		return nil
	case fault.Of(err) == fault.NotFound:
		if len(names) == 0 {
			return nil
		}
		if !isNodeData(names) {
			hint = "move its files elsewhere, or restore into another directory"
		}
	case err != nil:
		return err
	case rec.ClusterID.IsZero(): // the node was started before its restore
		log, err := c.ReadLog(c.FS.PathJoin(c.Dir, logDir), nil) // an empty log needs no keys
		if err != nil {
			return err
		}
		defer log.Close()
		if tail, err := log.Tail(); err != nil || tail.LastIndex == 0 {
			return err
		}
	}
	return fault.New(fault.Conflict, "%s is not empty: it contains %s", c.Dir, append(names, identityFile)[0]).WithHint("%s", hint)
}
