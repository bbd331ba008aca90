package cluster

import (
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/raftnode"
)

// ClusterVersion returns the version that n has applied.
func (n *Node) ClusterVersion() uint32 { return n.Meta().ClusterVersion }

// Staleness returns 0, even if n is held back or isolated.
func (n *Node) Staleness() time.Duration { return 0 }

// Now returns the time, on which all nodes agree.
func (n *Node) Now() time.Time { return time.Now() }

// RetentionTime returns Now.
func (n *Node) RetentionTime() time.Time { return n.Now() }

// CheckClock returns nil.
func (n *Node) CheckClock() error { return nil }

// ClockChanged returns a channel that is never closed.
func (n *Node) ClockChanged() <-chan struct{} { return nil }

// Removed returns false, because the model has fixed members.
func (n *Node) Removed() bool { return false }

// IsOnlyVoter returns false. Only a stale node needs the result.
func (n *Node) IsOnlyVoter() bool { return false }

// AwaitsRestore returns nil, because the model has no backups.
func (n *Node) AwaitsRestore() error { return nil }

// Members returns nothing, because the nodes have no addresses.
func (n *Node) Members(context.Context) ([]raftnode.MemberStatus, error) { return nil, nil }

// VersionErr returns nil, because the model starts at the highest version.
func (n *Node) VersionErr() error { return nil }

// Files returns an in-memory file system that is empty at each start.
func (n *Node) Files() vfs.FS { return n.files }

// DataKeys returns nil, because files are not encrypted.
func (n *Node) DataKeys() *atrest.Store { return nil }

// Switches returns the number of configuration switches, like raftnode.Node.Switches.
func (n *Node) Switches() uint64 { return n.machine.Switches() }

// AppliedSwitches returns the number of visible switches, like raftnode.Node.AppliedSwitches.
func (n *Node) AppliedSwitches() (uint64, <-chan struct{}) { return n.switches.Load(), n.switched }

func (n *Node) publishSwitches() {
	if now := n.Switches(); n.switches.Swap(now) != now {
		select {
		case n.switched <- struct{}{}:
		default:
		}
	}
}
