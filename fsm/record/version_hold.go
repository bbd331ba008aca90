package record

import "fmt"

// VersionHoldKey is the key of the registry entry of TypeResource that holds the cluster version. The
// leader does not raise the version while the entry exists. The hold is an entry so that an administrator
// can place it with any earlier release, and so that it survives a downgrade. See docs/format/turn.md.
const VersionHoldKey = "mcpraft://version-hold"

// VersionHoldHint returns the next step for a cluster that is held at version.
func VersionHoldHint(version uint32) string {
	return fmt.Sprintf("the cluster version is held at %d; to raise it, which rules out a downgrade, run: mcpraft cluster version raise", version)
}
