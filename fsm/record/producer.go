package record

// A Producer is a source of commands that are deduplicated: one process of a node on one timeline.
// A node has at most one producer that is not superseded.
type Producer struct {
	ID         ID      `cbor:"1,keyasint"`
	Node       string  `cbor:"2,keyasint"`
	Opened     LogTime `cbor:"3,keyasint,omitempty"` // set when applied
	Superseded LogTime `cbor:"4,keyasint,omitempty"` // when its node opened a newer producer or was removed; 0 if current
	Revision   uint64  `cbor:"5,keyasint,omitempty"` // set when applied
}

// Validate reports every error in p.
func (p *Producer) Validate() error {
	problems := problems{noun: "producer"}
	if p.ID.IsZero() {
		problems.missing("id")
	}
	problems.name("node", p.Node, MaxName)
	return problems.err()
}

// An Epoch describes one leader's tenure. It begins with the first command that the leader logs in
// its term.
type Epoch struct {
	Term     uint64  `cbor:"1,keyasint,omitempty"` // set when applied
	Node     string  `cbor:"2,keyasint"`
	Process  ID      `cbor:"3,keyasint"`
	Binary   string  `cbor:"4,keyasint,omitempty"` // version of the leader's binary; informational
	Supports uint32  `cbor:"5,keyasint"`           // highest cluster version that the leader supports
	Started  LogTime `cbor:"6,keyasint,omitempty"` // set when applied
	Revision uint64  `cbor:"7,keyasint,omitempty"` // set when applied
}

// Validate reports every error in e.
func (e *Epoch) Validate() error {
	p := problems{noun: "epoch"}
	p.name("node", e.Node, MaxName)
	if e.Process.IsZero() {
		p.missing("process")
	}
	p.text("binary", e.Binary, 64, false)
	return p.err()
}
