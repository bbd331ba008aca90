package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// epochs holds a single record: the epoch of the latest leader.
var epochs = table[record.Epoch]{
	key: func(scope record.Scope, _ *record.Epoch) []byte { return tableEpoch.key(scope) },
}

// EpochStart is the first command that every leader proposes. Once it is applied, the leader's
// replica contains everything that earlier leaders acknowledged.
type EpochStart struct {
	Node     string    `cbor:"1,keyasint"`
	Process  record.ID `cbor:"2,keyasint"`
	Binary   string    `cbor:"3,keyasint,omitempty"` // version of the leader's binary; informational
	Supports uint32    `cbor:"4,keyasint"`           // highest cluster version that the leader supports
}

func (*EpochStart) kind() kind { return kindEpochStart }

func (c *EpochStart) epoch() *record.Epoch {
	return &record.Epoch{Node: c.Node, Process: c.Process, Binary: c.Binary, Supports: c.Supports}
}

func (c *EpochStart) validate() error { return c.epoch().Validate() }

func (c *EpochStart) apply(t *tx) Outcome {
	e := c.epoch()
	e.Term, e.Started, e.Revision = t.term, t.now, t.revision
	epochs.put(t, nil, e)
	return accept()
}

func (*EpochStart) rejections() []rejection { return nil }

// InitCluster sets the cluster's identity. It succeeds only once.
type InitCluster struct {
	ID       record.ID       `cbor:"1,keyasint"`
	Name     string          `cbor:"2,keyasint"`
	Timeline record.Timeline `cbor:"3,keyasint"`
}

func (*InitCluster) kind() kind { return kindInitCluster }

func (c *InitCluster) validate() error {
	if c.ID.IsZero() {
		return fault.New(fault.Invalid, "cluster has no id")
	}
	if c.Timeline.IsZero() {
		return fault.New(fault.Invalid, "cluster has no timeline")
	}
	return record.ValidCluster(c.Name)
}

func (c *InitCluster) apply(t *tx) Outcome {
	if !t.meta.ClusterID.IsZero() {
		return reject(fault.Conflict, "the cluster is already initialized as %s with ID %v", quote(t.meta.ClusterName), t.meta.ClusterID)
	}
	t.meta.ClusterID, t.meta.ClusterName, t.meta.Timeline = c.ID, c.Name, c.Timeline
	t.meta.ClusterVersion = 1
	return accept()
}

func (*InitCluster) rejections() []rejection {
	return []rejection{{fault.Conflict, "the cluster is already initialized"}}
}

// SetClusterVersion raises the cluster version, which determines the encodings that the leader may
// emit and how commands behave. The leader proposes it once every member supports the version. On a
// node that does not support the version, the command causes a fault and the node stops.
type SetClusterVersion struct {
	Version uint32 `cbor:"1,keyasint"`
}

func (*SetClusterVersion) kind() kind { return kindSetClusterVersion }

func (c *SetClusterVersion) validate() error {
	if c.Version == 0 {
		return fault.New(fault.Invalid, "cluster version 0 does not exist; the first is 1")
	}
	return nil
}

func (c *SetClusterVersion) apply(t *tx) Outcome {
	if t.meta.ClusterID.IsZero() {
		return reject(fault.Conflict, "the cluster is not initialized yet")
	}
	if c.Version <= t.meta.ClusterVersion {
		return reject(fault.Conflict, "the cluster version can only increase: it is %d, and %d is not higher", t.meta.ClusterVersion, c.Version)
	}
	if c.Version > MaxVersion {
		t.fail(fault.New(fault.Unsupported, "the cluster was upgraded to version %d at index %d, but this binary supports up to %d", c.Version, t.index, MaxVersion).
			WithHint("start this node with a binary that supports version %d", c.Version))
		return accept()
	}
	t.auditChange(tableMeta, onCluster, nil, nil)
	if t.meta.ClusterVersion < UsageSince && c.Version >= OffboardingSince {
		t.startUsageWithTotals()
	}
	t.meta.ClusterVersion = c.Version
	return accept()
}

func (*SetClusterVersion) rejections() []rejection {
	return []rejection{{fault.Conflict, "the cluster is not initialized, or is already at this version or higher"}}
}
