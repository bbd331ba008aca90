package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
)

// A Status is one node's view of itself and of the cluster.
type Status struct {
	Node           string   `cbor:"1,keyasint" json:"node"`
	ClusterID      string   `cbor:"2,keyasint,omitempty" json:"cluster_id,omitempty"`
	ClusterName    string   `cbor:"3,keyasint,omitempty" json:"cluster_name,omitempty"`
	ClusterVersion uint32   `cbor:"4,keyasint,omitempty" json:"cluster_version"`
	Role           string   `cbor:"5,keyasint,omitempty" json:"role" enum:"leader,follower,candidate,replica,shutdown"` // leader, follower, candidate, replica (non-voter) or shutdown
	Leader         string   `cbor:"6,keyasint,omitempty" json:"leader"`                                                 // node name; empty if no leader is known
	Term           uint64   `cbor:"7,keyasint,omitempty" json:"term"`
	Applied        uint64   `cbor:"8,keyasint,omitempty" json:"applied_index"`
	Committed      uint64   `cbor:"9,keyasint,omitempty" json:"committed_index"`
	LastLog        uint64   `cbor:"10,keyasint,omitempty" json:"last_log_index"`
	Durable        uint64   `cbor:"11,keyasint,omitempty" json:"durable_index"` // durable index of the state machine
	Revision       uint64   `cbor:"12,keyasint,omitempty" json:"revision"`
	LogTime        Time     `cbor:"13,keyasint,omitempty" json:"log_time,omitzero"`
	Digest         string   `cbor:"14,keyasint,omitempty" json:"digest"`
	Staleness      Duration `cbor:"15,keyasint,omitempty" json:"staleness"` // upper bound on the node's staleness, or -1ms if unknown
	Ready          bool     `cbor:"16,keyasint,omitempty" json:"ready"`
	Checks         []Check  `cbor:"17,keyasint,omitempty" json:"checks"`
	Sessions       uint64   `cbor:"18,keyasint,omitempty" json:"sessions"`   // live replicated sessions
	DiskBytes      uint64   `cbor:"19,keyasint,omitempty" json:"disk_bytes"` // size of the state machine on disk
	Version        string   `cbor:"20,keyasint,omitempty" json:"version"`    // version of the binary
	Started        Time     `cbor:"21,keyasint,omitempty" json:"started,omitzero"`
	Disk           string   `cbor:"22,keyasint,omitempty" json:"disk,omitempty"`
	Process        string   `cbor:"23,keyasint,omitempty" json:"process,omitempty"`
	Alarms         []string `cbor:"24,keyasint,omitempty" json:"alarms,omitempty"` // messages that need an operator's attention
	Members        []Member `cbor:"25,keyasint,omitempty" json:"members"`
	FirstLog       uint64   `cbor:"26,keyasint,omitempty" json:"first_log_index"` // earlier entries have been truncated from the log
	Messages       uint64   `cbor:"27,keyasint,omitempty" json:"messages_10s"`    // MCP client messages that the node received in the last 10 s

	Protection *Protection `cbor:"28,keyasint,omitempty" json:"protection,omitempty"` // nil if the node has a single key file and no other encryption settings

	OwnSessions uint64 `cbor:"29,keyasint,omitempty" json:"own_sessions,omitempty"` // live sessions stored only on this node

	PublicURL string `cbor:"30,keyasint,omitempty" json:"public_url,omitempty"` // auth.public_url, unless it is the node's own MCP address

	Sandbox *SandboxStatus `cbor:"31,keyasint,omitempty" json:"sandbox,omitempty"`

	DiskWarning string `cbor:"32,keyasint,omitempty" json:"disk_warning,omitempty"` // set while the disk is filling up, before the alarm

	// The entries of the cluster's list of problems that only this node knows.
	Attention []Problem `cbor:"40,keyasint,omitempty" json:"attention,omitempty"`
}

// A Check is the result of one readiness check.
type Check struct {
	Name   string `cbor:"1,keyasint" json:"name"`
	OK     bool   `cbor:"2,keyasint,omitempty" json:"ok"`
	Detail string `cbor:"3,keyasint,omitempty" json:"detail,omitempty"` // the problem, if not OK
}

// StatusRequest reads the status of one node. The default consistency is [Any].
type StatusRequest struct {
	OfNode
	ReadOptions
	Alone bool `cbor:"10,keyasint,omitempty"` // omit Members, which requires querying each member; used between nodes
}

// A Digest is the hash of a node's replicated state. All nodes have the same digest at the same
// index of a timeline.
type Digest struct {
	Node    string `cbor:"1,keyasint" json:"node"`
	Index   uint64 `cbor:"2,keyasint,omitempty" json:"index"`
	Digest  string `cbor:"3,keyasint" json:"digest" schema:"pattern=^[0-9a-f]{32}$"` // 32 hexadecimal digits
	Checked uint64 `cbor:"4,keyasint,omitempty" json:"checked_index"`                // index of the latest cluster-wide digest check
	Since   uint64 `cbor:"5,keyasint,omitempty" json:"commands_since_check"`         // commands applied since that check

	// Checks holds the last 32 checks at most, oldest first.
	Checks []DigestCheck `cbor:"6,keyasint,omitempty" json:"checks,omitempty"`
}

// A DigestCheck is the digest of a node's state just before a log index. Every node computes it at
// the same index.
type DigestCheck struct {
	Index  uint64 `cbor:"1,keyasint" json:"index"` // every node computes the digest of its state before this index
	Digest string `cbor:"2,keyasint" json:"digest" schema:"pattern=^[0-9a-f]{32}$"`
}

// DigestRequest reads the digest of one node. The default consistency is [Any]. Set MinIndex to
// wait for an index.
type DigestRequest struct {
	OfNode
	ReadOptions
}

// A Worker is a worker or supervisor in a node's supervision tree.
type Worker struct {
	Name        string   `cbor:"1,keyasint" json:"name"`
	Strategy    string   `cbor:"2,keyasint,omitempty" json:"strategy,omitempty" enum:"one_for_one,one_for_all"`           // supervisors only: one_for_one or one_for_all
	State       string   `cbor:"3,keyasint,omitempty" json:"state,omitempty" enum:"waiting,running,stopped,failed,stuck"` // workers only: running, restarting or stopped
	Restarts    uint64   `cbor:"4,keyasint,omitempty" json:"restarts"`
	LastFailure string   `cbor:"5,keyasint,omitempty" json:"last_failure,omitempty"`
	Since       Time     `cbor:"6,keyasint,omitempty" json:"since,omitzero"` // when it entered its current state
	Children    []Worker `cbor:"7,keyasint,omitempty" json:"children,omitempty"`
}

// WorkersRequest reads the supervision tree of one node.
type WorkersRequest struct {
	OfNode
	ReadOptions
}

func (*StatusRequest) About() Resource  { return cluster }
func (*DigestRequest) About() Resource  { return cluster }
func (*WorkersRequest) About() Resource { return cluster }

// Health is the response of /livez, /readyz and /startupz.
type Health struct {
	Status string  `json:"status" enum:"ok,failing"` // ok or failing
	Checks []Check `json:"checks,omitempty"`
}

// Paths of the health probes. They do not require a token.
const (
	Livez    = "/livez"    // the process is alive; never depends on a leader
	Readyz   = "/readyz"   // the node is ready for traffic
	Startupz = "/startupz" // the node has finished starting
)

// Health queries a probe at the first address that responds, and returns all of its checks. A
// failing probe is reported in the result, not as an error.
func (c *Client) Health(ctx context.Context, probe string) (Health, error) {
	var health Health
	err := c.each(ctx, retryRead, func(ctx context.Context, t target) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, t.base()+probe+"?verbose", http.NoBody)
		if err != nil {
			return &unsentError{err}
		}
		resp, body, err := c.http.exchange(req)
		if err != nil {
			return err
		}
		if json.Unmarshal(body, &health) != nil || health.Status == "" {
			return httpError(t.addr, resp, body)
		}
		return nil
	})
	return health, err
}
