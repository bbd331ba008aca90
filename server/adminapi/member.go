package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Member describes one node of the cluster: its self-reported details and its role in the Raft
// configuration.
type Member struct {
	Node      string `cbor:"1,keyasint" json:"node"`
	Disk      string `cbor:"2,keyasint,omitempty" json:"disk,omitempty"`    // ID of the member's data directory
	Process   string `cbor:"3,keyasint,omitempty" json:"process,omitempty"` // ID of the member's current process
	Voter     bool   `cbor:"4,keyasint,omitempty" json:"voter"`
	Leader    bool   `cbor:"5,keyasint,omitempty" json:"leader"`
	PeerAddr  string `cbor:"6,keyasint,omitempty" json:"peer_addr,omitempty"`
	AdminAddr string `cbor:"7,keyasint,omitempty" json:"admin_addr,omitempty"`
	MCPAddr   string `cbor:"8,keyasint,omitempty" json:"mcp_addr,omitempty"`
	Binary    string `cbor:"9,keyasint,omitempty" json:"binary,omitempty"`    // version of its binary
	Supports  uint32 `cbor:"10,keyasint,omitempty" json:"supports,omitempty"` // highest cluster version that it supports
	Started   Time   `cbor:"11,keyasint,omitempty" json:"started,omitzero" clock:"log"`
	Replica   bool   `cbor:"12,keyasint,omitempty" json:"replica,omitempty"` // remains a non-voter until promoted manually

	// Reachable reports whether the member responded to the live status query that fills in the
	// fields below.
	Reachable bool     `cbor:"13,keyasint,omitempty" json:"reachable"`
	Problem   string   `cbor:"14,keyasint,omitempty" json:"problem,omitempty"` // why it did not respond
	Serving   bool     `cbor:"15,keyasint,omitempty" json:"serving"`           // accepts reads and writes
	Applied   uint64   `cbor:"16,keyasint,omitempty" json:"applied_index,omitempty"`
	LastLog   uint64   `cbor:"17,keyasint,omitempty" json:"last_log_index,omitempty"`
	Alarms    []string `cbor:"18,keyasint,omitempty" json:"alarms,omitempty"` // human-readable messages

	// Former reports that the node has a new disk, which is listed as another member with the same
	// name. That member takes over the vote once it has caught up.
	Former bool `cbor:"19,keyasint,omitempty" json:"former,omitempty"`

	// Names of the commands in the member's configuration that it can run as stdio servers.
	Commands []string `cbor:"20,keyasint,omitempty" json:"commands,omitempty"`

	Runners []record.Runner `cbor:"30,keyasint,omitempty" json:"runners,omitempty"` // the commands that run packages

	DataLost bool   `cbor:"50,keyasint,omitempty" json:"data_lost,omitempty"` // the node runs, but with an empty data directory
	Hint     string `cbor:"51,keyasint,omitempty" json:"hint,omitempty"`      // the next step for Problem, if it is known
}

// MembersRequest lists all members on a single page. The responding node queries the status of each
// member, waiting at most half a second.
type MembersRequest struct{ ReadOptions }

// AddMemberRequest adds a running node as a non-voter. The node is promoted once it has caught up
// and been stable for 10 s.
type AddMemberRequest struct {
	WriteOptions
	Node       string `cbor:"10,keyasint" json:"-" path:"node" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
	MemberSpec `body:"json"`
}

// A MemberSpec describes a node to add to the cluster.
type MemberSpec struct {
	PeerAddr string `cbor:"11,keyasint" json:"peer_addr"` // the host:port of the node's peer listener
}

// PromoteMemberRequest makes a node a voter immediately.
type PromoteMemberRequest struct {
	WriteOptions
	Node string `cbor:"10,keyasint" path:"node" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
}

// DemoteMemberRequest makes a node a non-voter. The node retains its data and continues to serve.
type DemoteMemberRequest struct {
	WriteOptions
	Node string `cbor:"10,keyasint" path:"node" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
}

// DrainMemberRequest gives load balancers notice of a node's restart. The node fails its readiness check until it
// restarts, for at most two minutes, and continues to serve.
type DrainMemberRequest struct {
	WriteOptions
	Node   string `cbor:"10,keyasint" path:"node" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
	Cancel bool   `cbor:"11,keyasint,omitempty" query:"cancel"` // make the node ready again
}

// RemoveMemberRequest removes a node permanently. The node can rejoin only with a new disk ID,
// which requires an empty data directory.
type RemoveMemberRequest struct {
	WriteOptions
	Node string `cbor:"10,keyasint" path:"node" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`

	// Also revoke the node's current peer certificates, even if it is no longer a member. Send the request to
	// another node.
	Revoke bool `cbor:"11,keyasint,omitempty" query:"revoke"`
}

// A MemberChange is the response to a membership change. Membership is managed by Raft itself.
// These changes are idempotent and accept neither IfMatch nor an IdempotencyKey.
type MemberChange struct {
	Node string `cbor:"1,keyasint" json:"node"`

	// After a removal, the files of stdio servers that are still on the node's disk. Do not erase that disk.
	Remaining *RemainingFiles `cbor:"2,keyasint,omitempty" json:"remaining_files,omitempty"`
}

// RemainingFiles lists the files that are bound to a removed node.
type RemainingFiles struct {
	Count    uint64  `cbor:"1,keyasint" json:"count"`
	Archived uint64  `cbor:"2,keyasint,omitempty" json:"archived"` // the number of homes that have an archive
	Items    []Files `cbor:"3,keyasint" json:"items"`              // the first 1,000
}

// A DecommissionSpec holds the options of a routine removal.
type DecommissionSpec struct {
	Retire bool `json:"retire,omitempty"`  // also revoke the node's certificates; send the request to another node
	DryRun bool `json:"dry_run,omitempty"` // only check the removal, and count the homes

	// Limits the drain and the removal, but not the moves. The default and the maximum are 30s.
	Timeout Duration `json:"timeout,omitzero"`
}

// A Decommission is the result of a routine removal.
type Decommission struct {
	MemberChange
	Revoked bool `json:"revoked,omitempty"`
	DryRun  bool `json:"dry_run,omitempty"`

	Homes uint64   `json:"homes,omitempty"` // the number of homes that have moved, or would move
	Bytes int64    `json:"bytes,omitempty"` // in the moved homes
	Notes []string `json:"notes,omitempty"` // for the administrator
}

// DecommissionMember calls the operation members.decommission, which moves a node's homes and then removes the node.
func (c *Client) DecommissionMember(ctx context.Context, node string, s DecommissionSpec, progress StepProgress) (Decommission, error) {
	return watchWork[Decommission](ctx, c, OpDecommissionMember, node, s, progress.report)
}

// A Leader identifies the leader known to the responding node.
type Leader struct {
	Node      string `cbor:"1,keyasint,omitempty" json:"node"` // empty if no leader is known
	Term      uint64 `cbor:"2,keyasint,omitempty" json:"term"`
	AdminAddr string `cbor:"3,keyasint,omitempty" json:"admin_addr,omitempty"`
}

// LeaderRequest reads the current leader.
type LeaderRequest struct{ ReadOptions }

// A TransferSpec names the target of a leadership transfer.
type TransferSpec struct {
	To string `cbor:"10,keyasint,omitempty" json:"to,omitempty"` // empty means the most up-to-date voter
}

// TransferLeaderRequest transfers leadership to another node.
type TransferLeaderRequest struct {
	WriteOptions
	TransferSpec `body:"json"`
}

// InitClusterRequest bootstraps a single-node cluster on the node that receives it. The node must
// not belong to a cluster or have discovered one. It responds once it is the leader.
type InitClusterRequest struct{ WriteOptions }

// A Cluster describes a newly bootstrapped cluster.
type Cluster struct {
	Node string `cbor:"1,keyasint" json:"node"` // the responding node, which is the only member
	ID   string `cbor:"2,keyasint" json:"cluster_id"`
	Name string `cbor:"3,keyasint" json:"cluster_name"`
}

func (*MembersRequest) About() Resource         { return some(record.PatternMember) }
func (r *AddMemberRequest) About() Resource     { return one(record.PatternMember, r.Node) }
func (r *PromoteMemberRequest) About() Resource { return one(record.PatternMember, r.Node) }
func (r *DemoteMemberRequest) About() Resource  { return one(record.PatternMember, r.Node) }
func (r *DrainMemberRequest) About() Resource   { return one(record.PatternMember, r.Node) }
func (r *RemoveMemberRequest) About() Resource  { return one(record.PatternMember, r.Node) }
func (*LeaderRequest) About() Resource          { return cluster }
func (*TransferLeaderRequest) About() Resource  { return cluster }
func (*InitClusterRequest) About() Resource     { return cluster }

// InitCluster bootstraps a single-node cluster. It fails if the client has more than one address,
// because the request could reach any of them.
func (c *Client) InitCluster(ctx context.Context, r *InitClusterRequest) (Cluster, Info, error) {
	if len(c.targets) != 1 {
		return Cluster{}, Info{}, fault.New(fault.Invalid, "a cluster is bootstrapped on one node, but %d addresses were specified", len(c.targets)).
			WithHint("specify only that node's address")
	}
	return call[Cluster](ctx, c, r)
}
