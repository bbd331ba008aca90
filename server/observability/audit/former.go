package audit

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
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
