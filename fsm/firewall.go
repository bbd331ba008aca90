package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var firewalls = table[record.Firewall]{
	key: func(scope record.Scope, _ *record.Firewall) []byte { return tableFirewall.key(scope) },
	redact: func(f *record.Firewall) string {
		f.By, f.At, f.Revision = record.Principal{}, 0, 0
		return onCluster
	},
}

// PutFirewall replaces the entire list of firewall rules.
type PutFirewall struct {
	Firewall   record.Firewall `cbor:"1,keyasint"`
	IfRevision uint64          `cbor:"2,keyasint,omitempty"` // 0 if no list is stored yet
}

func (*PutFirewall) kind() kind { return kindPutFirewall }

func (c *PutFirewall) validate() error { return c.Firewall.Validate() }

func (c *PutFirewall) apply(t *tx) Outcome {
	f := &c.Firewall
	var revision uint64
	if old := firewalls.get(t, tableFirewall.key(t.scope)); old != nil {
		revision = old.Revision
	}
	if revision != c.IfRevision {
		return rejectAt(revision, fault.Precondition, "the firewall is at revision %d, not %d; reload it and try again", revision, c.IfRevision)
	}
	f.By, f.At, f.Revision = t.actor, t.now, t.revision
	firewalls.put(t, nil, f)
	return accept()
}

func (*PutFirewall) rejections() []rejection {
	return []rejection{{fault.Precondition, "it is at another revision"}}
}

// Firewall returns the firewall rules. If none are stored, it returns the zero value, which allows
// all connections.
func (v *View) Firewall(scope record.Scope) (f record.Firewall, err error) {
	_, err = v.read(tableFirewall.key(scope), &f)
	return f, err
}
