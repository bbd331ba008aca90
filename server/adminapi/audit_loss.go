package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// An AuditLoss is a range of blocks that is missing from a chain of the audit log.
type AuditLoss struct {
	Chain  string `cbor:"1,keyasint" json:"chain"`
	First  uint64 `cbor:"2,keyasint" json:"first_block"`
	Last   uint64 `cbor:"3,keyasint" json:"last_block"`
	Reason string `cbor:"4,keyasint,omitempty" json:"reason,omitempty"`
	At     Time   `cbor:"5,keyasint,omitempty" json:"acknowledged_at,omitzero" clock:"log"`
}

// AuditLossOf converts a stored loss.
func AuditLossOf(l *record.AuditLoss) AuditLoss {
	return AuditLoss{Chain: l.Chain, First: l.Blocks.First, Last: l.Blocks.Last, Reason: l.Reason, At: TimeAt(l.At)}
}

// AcknowledgeAuditSpec acknowledges all blocks that are missing from the audit log now.
type AcknowledgeAuditSpec struct {
	Reason string `json:"reason" schema:"optional maxLength=256"` // required, except in a dry run
	DryRun bool   `json:"dry_run,omitempty"`                      // list the blocks and record nothing
}

// About returns the resource that the request applies to.
func (*AcknowledgeAuditSpec) About() Resource { return cluster }

// AcknowledgedAudit is the response to AcknowledgeAuditSpec.
type AcknowledgedAudit struct {
	DryRun bool        `json:"dry_run"`
	Losses []AuditLoss `json:"losses"` // empty if no unacknowledged block is missing
}
