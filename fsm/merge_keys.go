package fsm

import (
	"bytes"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A KeyRevoker reads and writes key rings, which are sealed for root keys that a Machine does not have.
type KeyRevoker interface {
	// Revoked reports whether later rejects a key that restored accepts.
	Revoked(restored, later record.KeyRing) (bool, error)
	// Revoke returns stored with a new current key, and with all other keys revoked.
	Revoke(stored record.KeyRing, now record.LogTime) (record.KeyRing, error)
}

// mergeKeyRing revokes the restored keys if a later state rejects any of them, or if that is unknown. It
// creates a new key, because an intruder may know the later keys. Revoked keys still open stored values.
func mergeKeyRing(m *merging, own, later *record.KeyRing) {
	restored, err := m.restored.KeyRing()
	if err != nil || later == nil || !bytes.Equal(own.Sealed, restored.Sealed) { // revoked for another later state
		return
	}
	revoked, err := false, error(fault.New(fault.Precondition, "no root key is available"))
	if m.Keys != nil {
		revoked, err = m.Keys.Revoked(*own, *later)
	}
	change := "had its keys revoked or expired; the restored keys can forge sign-ins if they were stolen"
	if err != nil {
		change = "was changed, and may have had its keys revoked"
	} else if !revoked {
		return
	}
	m.preserve(Restriction, change, func() error {
		var ring record.KeyRing
		if m.Keys != nil {
			ring, err = m.Keys.Revoke(*own, m.t.now)
		}
		if err != nil {
			return fault.New(fault.Of(err), "%v; if the keys were revoked, run: mcpraft keys rotate --revoke --yes", err)
		}
		return m.t.applyRecovered(&PutKeyRing{Ring: ring, IfRevision: own.Revision})
	})
}
