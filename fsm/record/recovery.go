package record

// A Range is a run of consecutive numbers, including First and Last.
type Range struct {
	First uint64 `cbor:"1,keyasint"`
	Last  uint64 `cbor:"2,keyasint"`
}

// Without returns the parts of r that are in none of the given ranges, in ascending order.
func (r Range) Without(others ...Range) []Range {
	if r.First > r.Last {
		return nil
	}
	for i, o := range others {
		if o.Last < r.First || o.First > r.Last {
			continue
		}
		var parts []Range
		if o.First > r.First {
			parts = Range{r.First, o.First - 1}.Without(others[i+1:]...)
		}
		if o.Last < r.Last {
			parts = append(parts, Range{o.Last + 1, r.Last}.Without(others[i+1:]...)...)
		}
		return parts
	}
	return []Range{r}
}

// A Recovery describes a restore or a forced new cluster. Its audit event stores this record.
type Recovery struct {
	Command     string   `cbor:"1,keyasint"`           // such as "pitr restore"
	From        Timeline `cbor:"2,keyasint"`           // timeline of the restored state
	To          Timeline `cbor:"3,keyasint"`           // timeline that the recovery starts
	Index       uint64   `cbor:"4,keyasint"`           // index of the last restored entry
	LogTime     LogTime  `cbor:"5,keyasint"`           // date of that entry
	Revocations uint64   `cbor:"6,keyasint,omitempty"` // number of known revocations after that entry
	Kept        bool     `cbor:"7,keyasint,omitempty"` // true if the revocations were carried over
}

// AuditNumbering holds the numbers that recoveries have skipped, so that no audit event ID from an
// abandoned timeline is used again. A cluster that was never recovered has none.
type AuditNumbering struct {
	Skipped    []Range `cbor:"1,keyasint,omitempty"` // gaps between the stored change events, ascending
	FirstChain uint32  `cbor:"2,keyasint,omitempty"` // nodes write only to chains with at least this number
}

// MaxLossReason limits the reason of an AuditLoss, in bytes.
const MaxLossReason = 256

// An AuditLoss records that an administrator has acknowledged missing blocks of an audit chain.
type AuditLoss struct {
	Chain  string  `cbor:"1,keyasint"`
	Blocks Range   `cbor:"2,keyasint"`
	Reason string  `cbor:"3,keyasint"`
	At     LogTime `cbor:"4,keyasint,omitempty"` // set when applied
}

// Validate reports every error in l.
func (l *AuditLoss) Validate() error {
	p := problems{noun: "audit loss"}
	if err := ValidChain(l.Chain); err != nil {
		p.add("chain", "%v", err)
	}
	if l.Blocks.First == 0 || l.Blocks.First > l.Blocks.Last {
		p.add("blocks", "must be an ascending range that starts at 1 or later, not %d to %d", l.Blocks.First, l.Blocks.Last)
	}
	p.text("reason", l.Reason, MaxLossReason, true)
	return p.err()
}

// AuditLosses holds all acknowledged losses, oldest first.
type AuditLosses struct {
	List []AuditLoss `cbor:"1,keyasint,omitempty"`
}

// Of returns the blocks of a chain whose loss is acknowledged.
func (l AuditLosses) Of(chain string) (blocks []Range) {
	for _, loss := range l.List {
		if loss.Chain == chain {
			blocks = append(blocks, loss.Blocks)
		}
	}
	return blocks
}
