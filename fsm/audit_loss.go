package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// MaxAuditLosses limits the acknowledged ranges of lost audit blocks in a scope.
const MaxAuditLosses = 1000

var auditLosses = table[record.AuditLosses]{
	key: func(scope record.Scope, _ *record.AuditLosses) []byte { return tableAuditLosses.key(scope) },
}

// AcknowledgeLoss records that blocks of audit chains are permanently lost. It writes one audit
// event for each range. No command removes the record.
type AcknowledgeLoss struct {
	Losses []record.AuditLoss `cbor:"1,keyasint"`
}

func (*AcknowledgeLoss) kind() kind { return kindAcknowledgeLoss }

func (c *AcknowledgeLoss) validate() error {
	if n := len(c.Losses); n == 0 || n > MaxAuditLosses {
		return fault.New(fault.Invalid, "invalid losses: must be 1 to %d ranges, not %d", MaxAuditLosses, n)
	}
	for i := range c.Losses {
		if err := c.Losses[i].Validate(); err != nil {
			return err
		}
	}
	return nil
}

func (c *AcknowledgeLoss) apply(t *tx) Outcome {
	all := auditLosses.get(t, tableAuditLosses.key(t.scope))
	if all == nil {
		all = new(record.AuditLosses)
	}
	if len(all.List)+len(c.Losses) > MaxAuditLosses {
		return reject(fault.Quota, "cannot acknowledge the loss: the limit of %d ranges is reached", MaxAuditLosses)
	}
	for _, loss := range c.Losses {
		loss.At = t.now
		t.auditChange(tableAuditLosses, onCluster, nil, &loss)
		all.List = append(all.List, loss)
	}
	auditLosses.put(t, nil, all)
	return accept()
}

func (*AcknowledgeLoss) rejections() []rejection {
	return []rejection{{fault.Quota, "the limit is reached"}}
}

// AuditLosses returns the acknowledged losses of audit blocks.
func (v *View) AuditLosses(scope record.Scope) (all record.AuditLosses, err error) {
	_, err = v.read(tableAuditLosses.key(scope), &all)
	return all, err
}
