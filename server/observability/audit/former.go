package audit

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// erasedFile records which erasures have been applied to the chains next to it.
const erasedFile = "erased"

// DirIn returns the directory that holds the chains in a data directory.
func DirIn(dataDir string) string { return filepath.Join(dataDir, "audit") }

// Import copies the audit log of one data directory into another; see auditstore.Disk.Import. The node
// applies all erasures again at its next start, because the new chains may lack some.
func Import(d auditstore.Disk, from, to string) (copied, present []string, err error) {
	if err := os.Remove(filepath.Join(DirIn(to), erasedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	return d.Import(DirIn(from), DirIn(to))
}

// FormerDir returns the newest data that was moved aside in dataDir and has an audit log of the cluster,
// or "". A zero ID matches every cluster.
func FormerDir(dataDir string, cluster record.ID) string {
	for _, dir := range raftnode.PreviousData(dataDir, cluster) {
		if names, err := auditstore.Chains(DirIn(dir)); len(names) > 0 || err != nil { // the import reports the error
			return dir
		}
	}
	return ""
}

// canInherit reports whether the node has no chains, but its data directory has an earlier audit log.
func (l *Log) canInherit() bool {
	names, err := auditstore.Chains(l.dir)
	return err == nil && len(names) == 0 && FormerDir(l.c.Dir, record.ID{}) != ""
}

// inherit waits until the node is in a cluster, and imports that cluster's audit log from the data that
// was moved aside. A failure must not keep the node out of service, so it is only logged.
func (l *Log) inherit(ctx context.Context) error {
	for l.node.Status().ClusterID.IsZero() {
		if err := wait.Sleep(ctx, watchEvery); err != nil {
			return err
		}
	}
	from := FormerDir(l.c.Dir, l.node.Status().ClusterID)
	if from == "" {
		return nil
	}
	if err := l.importFormer(from); err != nil {
		l.log.Warn("cannot import the earlier audit log", "err", err,
			"hint", "fix the cause, stop the node, and run: mcpraft offline import-audit "+shell.Quote(from)+" --config FILE")
		return nil
	}
	l.log.Info("imported the earlier audit log", "from", from)
	return nil
}

// importFormer converts the chains in scratch space first, so that a crash leaves none that the node cannot open.
func (l *Log) importFormer(from string) (err error) {
	keys, err := raftnode.ReadDataKeys(from, l.c.Roots)
	if err != nil {
		return err
	}
	scratch := raftnode.ScratchIn(l.c.Dir)
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	names, _, err := Import(auditstore.Disk{Keys: atrest.Transfer{To: l.c.Keys, From: []*atrest.Store{keys}}}, from, scratch)
	if err == nil {
		err = errors.Join(durable.MkdirAll(durable.OS, l.dir, 0o700), os.RemoveAll(filepath.Join(l.dir, erasedFile)))
	}
	for i := 0; err == nil && i < len(names); i++ {
		err = durable.Rename(durable.OS, filepath.Join(DirIn(scratch), names[i]), filepath.Join(l.dir, names[i]))
	}
	return err
}

// anchorFormer completes the chains that this node wrote before the last recovery. The restored state
// knows them only up to the restored point, and without an anchor their later blocks would be
// neither protected nor removed by retention.
func (l *Log) anchorFormer(ctx context.Context) error {
	current := l.chain.Load()
	if current == nil {
		return errNotOpen
	}
	names, err := auditstore.Chains(l.dir)
	if err != nil {
		return err
	}
	heads, err := l.heads(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		if node, number := ParseChain(name); node == l.c.Self && number < current.first {
			err = errors.Join(err, l.withLocalChain(name, func(w *auditstore.Writer) error { return l.anchorEnd(ctx, name, w, heads[name]) }))
		}
	}
	return err
}

// anchorEnd seals the journal of a chain and anchors its last block. It leaves a chain that
// contradicts its anchor as it is, so that verification still reports it.
func (l *Log) anchorEnd(ctx context.Context, name string, w *auditstore.Writer, head record.AuditHead) error {
	if _, err := w.Seal(); err != nil || w.Head().Number <= head.Block {
		return err
	}
	dir := filepath.Join(l.dir, name)
	if head.Block == 0 {
		floor, former, err := auditstore.Floor(dir)
		if err != nil {
			return err
		}
		head = record.AuditHead{Chain: name, Floor: floor, Former: former.Hash}
	}
	for b, err := range l.c.Disk.Blocks(dir, func(h *auditstore.Head) bool { return h.Number == head.Block }) {
		if err == nil && b.Hash != head.Hash {
			return nil
		}
	}
	last := w.Head()
	head.Block, head.Hash, head.Row = last.Number, last.Hash, lastRow(last)
	return l.propose(ctx, &fsm.AnchorAudit{Heads: []record.AuditHead{head}})
}

// recoveryOf returns the details of the audit event of a recovery.
func recoveryOf(r *record.Recovery) any {
	return struct {
		Command     string        `json:"command"`
		From        string        `json:"from_timeline"`
		To          string        `json:"to_timeline"`
		Index       uint64        `json:"index"`
		LogTime     adminapi.Time `json:"log_time"`
		Revocations uint64        `json:"revocations"`
		Kept        bool          `json:"revocations_kept"`
	}{r.Command, r.From.String(), r.To.String(), r.Index, adminapi.TimeAt(r.LogTime), r.Revocations, r.Kept}
}
