package fsm

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// MinVersion is the lowest cluster version at which this binary serves, which is the version of the
// previous release. Below it, a node only replicates and reads the state, so that it writes nothing
// that members of earlier releases cannot apply.
const MinVersion = 8

// minRelease is the release that introduced MinVersion.
const minRelease = "0.8"

// AllowedBelowMinVersion reports whether c can be proposed below MinVersion. Those are the commands
// with which an administrator lets the version rise.
func AllowedBelowMinVersion(c Command) bool {
	switch c := c.(type) {
	case *RevokeNode:
		return true
	case *UnregisterEntry:
		return c.Type == record.TypeResource && c.Key == record.VersionHoldKey
	}
	return false
}

// A VersionBlock lists what prevents the cluster version from rising.
type VersionBlock struct {
	Version uint32   // the current version
	Older   []string // members that last ran a release without the needed version
	Absent  []string // members that have never announced themselves
	Held    bool
}

// BelowMinVersion returns why the cluster cannot serve with this binary, and the steps that an
// operator must take. It returns "" if the version is high enough, or will rise without help.
func (b VersionBlock) BelowMinVersion() string {
	if b.Version >= MinVersion {
		return ""
	}
	var steps []string
	if len(b.Older) > 0 {
		steps = append(steps, fmt.Sprintf("%s last ran a release before %s, so either upgrade the nodes to %[2]s first, one at a time, or stop all nodes "+
			"and start them with this release (if a node is lost, run: mcpraft cluster remove NODE)", nameList(b.Older), minRelease))
	}
	if len(b.Absent) > 0 {
		steps = append(steps, fmt.Sprintf("every member must join, so start %s, or run: mcpraft cluster remove %s", nameList(b.Absent), b.Absent[0]))
	}
	if b.Held {
		steps = append(steps, "end the version hold, which rules out a downgrade: mcpraft cluster version raise")
	}
	if len(steps) == 0 {
		return ""
	}
	return fmt.Sprintf("the cluster is at version %d, and this release needs version %d; %s", b.Version, MinVersion, strings.Join(steps, "; then "))
}

// nameList joins names as in "a, b and c".
func nameList(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}
