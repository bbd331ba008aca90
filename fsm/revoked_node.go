package fsm

import (
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// maxRevokedNodes limits the revoked node names, which are never deleted.
const maxRevokedNodes = 4096

const nameRevokedNode = "node"

var revokedNodes = table[record.RevokedNode]{
	key:    func(scope record.Scope, r *record.RevokedNode) []byte { return tableRevokedNode.textKey(scope, r.Node) },
	redact: func(r *record.RevokedNode) string { return "member/" + r.Node },
}

// RevokedNodes lists the nodes that have revoked certificates.
func (v *View) RevokedNodes() iter.Seq2[record.RevokedNode, error] {
	lower, upper := page(tableRevokedNode.key(0), "")
	return viewRecords[record.RevokedNode](v, lower, upper)
}

// RevokeNode stores a record.RevokedNode. A node's cutoff never moves backward. The command carries
// the cutoff, so that a restore can repeat it without revoking later certificates.
type RevokeNode record.RevokedNode

func (*RevokeNode) kind() kind { return kindRevokeNode }

func (c *RevokeNode) validate() error {
	if c.Cutoff == 0 {
		return fault.New(fault.Invalid, "cannot revoke node %s: the cutoff is missing", quote(c.Node))
	}
	return record.ValidNode(c.Node)
}

func (c *RevokeNode) apply(t *tx) Outcome {
	revoked, count := record.RevokedNode(*c), tableRevokedNodeCount.key(t.scope)
	old := revokedNodes.get(t, revokedNodes.key(t.scope, &revoked))
	switch {
	case old != nil:
		revoked.Cutoff = max(revoked.Cutoff, old.Cutoff)
	case t.count(count) >= maxRevokedNodes:
		return reject(fault.Quota, "the limit of %d revoked nodes is reached; replace the CA instead", maxRevokedNodes)
	default:
		t.addCount(count, 1)
	}
	revokedNodes.put(t, old, &revoked)
	return accept()
}

func (*RevokeNode) rejections() []rejection {
	return []rejection{{fault.Quota, "too many nodes are revoked"}}
}

func mergeRevokedNode(m *merging, own, later *record.RevokedNode) {
	if later != nil && (own == nil || own.Cutoff < later.Cutoff) {
		m.restrict("had its certificates revoked", (*RevokeNode)(later))
	}
}
