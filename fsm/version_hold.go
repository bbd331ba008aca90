package fsm

import (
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

// ExplainHold replaces the hint of e, an error about a feature of a higher cluster version, if the version
// is held. An upgrade of the nodes would not help then.
func (v *View) ExplainHold(e *fault.Error) *fault.Error {
	if hold, _ := v.VersionHold(); hold == nil { // e still applies if the hold cannot be read
		return e
	}
	return e.WithHint("%s", record.VersionHoldHint(v.meta.ClusterVersion))
}
