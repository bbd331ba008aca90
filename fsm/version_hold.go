package fsm

import (
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// VersionHold returns the registry entry that holds the cluster version, or nil if there is none.
func (v *View) VersionHold() (*record.Entry, error) {
	e, err := v.WhereIs(0, record.TypeResource, record.VersionHoldKey)
	switch {
	case fault.Of(err) == fault.NotFound:
		return nil, nil //nolint:nilnil // no hold
	case err != nil:
		return nil, err
	}
	return &e, nil
}

// mergeVersionHold ensures that a restore neither ends nor brings back a hold without saying so. version is
// the cluster version before the merge. A later hold is carried forward, because the leader would otherwise
// raise the version right after the restore.
func (m *merging) mergeVersionHold(version uint32) {
	hold, err := m.restored.VersionHold()
	m.t.fail(err)
	heldLater := slices.ContainsFunc(m.Later, func(s *LaterState) bool { return s.held })
	m.id, m.t.action = record.ObjectID{Kind: "cluster version"}, ""
	raised := m.t.meta.ClusterVersion > version
	if raised && (hold != nil || heldLater) {
		m.list(Carried, fmt.Sprintf("was raised from %d to %d, which the preserved changes require; this rules out a downgrade", version, m.t.meta.ClusterVersion))
	}
	switch {
	case hold == nil && heldLater:
		m.t.fail(m.t.applyRecovered(&RegisterEntry{Entry: record.Entry{Type: record.TypeResource, Key: record.VersionHoldKey}}))
		m.list(Carried, "was held")
	case hold != nil && !heldLater && raised:
		m.t.fail(m.t.applyRecovered(&UnregisterEntry{Type: record.TypeResource, Key: record.VersionHoldKey}))
	case hold != nil && !heldLater && len(m.Later) > 0: // not repeated, because a downgrade can be the reason for the restore
		m.adopt.Args = []string{"cluster", "version", "raise", "--yes"}
		if version == MaxVersion { // that command would fail
			m.adopt.Args = []string{"registry", "unregister", "resource", record.VersionHoldKey}
		}
		m.list(Unresolved, fmt.Sprintf("is held at %d again, because its hold ended after this point; the hold keeps off the features and "+
			"security fixes of higher versions", version))
	}
}
