package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// An AuditHead is a checkpoint of one hash chain of the audit log. A saved head makes it possible
// to detect changes to, or removal of, any block up to Block.
type AuditHead struct {
	Cluster record.ID   `cbor:"1,keyasint,omitzero" json:"cluster,omitzero"`
	Chain   string      `cbor:"2,keyasint" json:"chain"` // the node's name, plus a number if the node started a new chain: n1.2
	Block   uint64      `cbor:"3,keyasint" json:"block"` // number of the latest block
	Hash    record.Hash `cbor:"4,keyasint" json:"hash"`  // hash of that block, 64 hexadecimal digits
	Row     uint64      `cbor:"5,keyasint,omitempty" json:"row"`
	Floor   uint64      `cbor:"6,keyasint,omitempty" json:"floor,omitempty"` // oldest retained block; 0 and 1 both mean the first
	Former  record.Hash `cbor:"7,keyasint,omitzero" json:"former,omitzero"`  // hash of the block before Floor
	Copy    string      `cbor:"8,keyasint,omitempty" json:"copy,omitempty"`  // the node that held a copy
	At      Time        `cbor:"9,keyasint,omitempty" json:"at,omitzero" clock:"log"`
}

// AuditHeads is a line that each sink receives hourly, between events. Given heads stored outside
// the cluster, `audit verify --anchors` detects tampering even by someone who controls all nodes.
type AuditHeads struct {
	ID        string      `json:"id"` // heads-NODE-HOUR, which never collides with an event ID
	Timestamp Time        `json:"timestamp"`
	Heads     []AuditHead `json:"heads"`
}

// AuditHeadOf converts a stored chain head to its API form.
func AuditHeadOf(cluster record.ID, h *record.AuditHead) AuditHead {
	return AuditHead{
		Cluster: cluster, Chain: h.Chain, Block: h.Block, Hash: h.Hash, Row: h.Row,
		Floor: h.Floor, Former: h.Former, Copy: h.Copy, At: Time(h.At.Time().UnixMilli()),
	}
}

// Record converts h to its stored form, without the time.
func (h *AuditHead) Record() record.AuditHead {
	return record.AuditHead{Chain: h.Chain, Block: h.Block, Hash: h.Hash, Row: h.Row, Floor: h.Floor, Former: h.Former, Copy: h.Copy}
}

// An AuditVerification is the result of checking the audit log against its own hashes, its copies
// and the recorded heads. The log is intact if no chain has findings and Missing is empty.
type AuditVerification struct {
	Chains []AuditChain `cbor:"1,keyasint,omitempty" json:"chains"`

	// Messages that describe data that was not found or could not be queried.
	Missing []string `cbor:"2,keyasint,omitempty" json:"missing"`

	// Acknowledged lists lost blocks that an administrator has acknowledged. They do not count as missing.
	Acknowledged []AuditLoss `cbor:"3,keyasint,omitempty" json:"acknowledged,omitempty"`
}

// Sound reports whether the verification found no problems.
func (v *AuditVerification) Sound() bool {
	for i := range v.Chains {
		if len(v.Chains[i].Findings) > 0 {
			return false
		}
	}
	return len(v.Missing) == 0
}

// An AuditChain is the verification result for one audit chain, or one copy of a chain.
type AuditChain struct {
	Place    string         `cbor:"1,keyasint" json:"place"` // the node that stores it, or the directory if files were verified
	Chain    string         `cbor:"2,keyasint" json:"chain"`
	Copy     bool           `cbor:"3,keyasint,omitempty" json:"copy"`
	First    uint64         `cbor:"4,keyasint,omitempty" json:"first_row"`
	Last     uint64         `cbor:"5,keyasint,omitempty" json:"last_row"`
	Blocks   uint64         `cbor:"6,keyasint,omitempty" json:"blocks"`
	Rows     uint64         `cbor:"7,keyasint,omitempty" json:"rows"`
	Erased   uint64         `cbor:"8,keyasint,omitempty" json:"erased"` // number of erased events, of which only the hash remains
	Findings []AuditFinding `cbor:"9,keyasint,omitempty" json:"findings"`
	More     uint64         `cbor:"10,keyasint,omitempty" json:"more_findings,omitempty"` // number of findings beyond the first 100
}

// An AuditFinding is a position at which a chain differs from what was written.
type AuditFinding struct {
	File  string `cbor:"1,keyasint,omitempty" json:"file,omitempty"`
	Block uint64 `cbor:"2,keyasint,omitempty" json:"block,omitempty"`
	Row   uint64 `cbor:"3,keyasint,omitempty" json:"row,omitempty"` // the first altered event, if a copy identifies it
	What  string `cbor:"4,keyasint" json:"what"`
}
