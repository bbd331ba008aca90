package upstream

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A replicaID identifies a replica on every node, regardless of the order and the weights of the URLs.
// Zero means no replica. See docs/format/ids.md.
type replicaID uint64

func replicaIDOf(url string, addr netip.Addr) replicaID {
	sum := sha256.Sum256(addr.AppendTo([]byte(url + "\x00")))
	return replicaID(binary.BigEndian.Uint64(sum[:]) | 1)
}

func (id replicaID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// parseReplicaID returns 0 if text is not an ID.
func parseReplicaID(text string) replicaID {
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil {
		return 0
	}
	return replicaID(id)
}

// A replica is the state that a site has only if its upstream is balanced.
type replica struct {
	id    replicaID
	url   string
	urlID replicaID  // the same for all addresses of url
	addr  netip.Addr // replaces the host of url in a dial; invalid unless it comes from DNS

	ctx     context.Context // ends when the replica is removed or its upstream is retired
	cancel  context.CancelFunc
	removed atomic.Bool

	unlisted atomic.Bool // addr has left DNS; see dropFailed

	noSessions atomic.Bool // it has opened a session without an ID

	inFlight      atomic.Int64
	calls, errors atomic.Uint64
	latency       atomic.Int64 // moving average, in nanoseconds
}

// errReplicaRemoved stops all requests to a former replica, which must not receive a later credential.
var errReplicaRemoved = &connRejectedError{reason: "its replica was removed", hint: "try again"}

func (r *replica) isRemoved() bool { return r != nil && r.removed.Load() }

// replicaID returns 0 unless s is a replica.
func (s *site) replicaID() replicaID {
	if s.replica == nil {
		return 0
	}
	return s.replica.id
}

// dial connects to s through the address guard. Only the dialed address differs between the replicas of
// a URL, so they share its Host header and its TLS name.
func (s *site) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if s.replica.isRemoved() {
		return nil, errReplicaRemoved
	}
	if s.replica != nil && s.replica.addr.IsValid() {
		_, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		address = net.JoinHostPort(s.replica.addr.String(), port)
	}
	return s.up.ups.config.Dial(ctx, network, address)
}

// failing takes no lock while s is healthy.
func (s *site) failing() bool { return s.health.HasFailures() && s.health.Status().Failing }

// addLoad changes the number of requests in flight. r can be nil.
func (r *replica) addLoad(n int64) {
	if r != nil {
		r.inFlight.Add(n)
	}
}

// latencyWindow is the approximate number of calls in the average latency.
const latencyWindow = 16

// countAtReplica records the end of a tool call. reply is nil if the call has failed.
func (c *call) countAtReplica(reply *mcp.Message) {
	r := c.site.replica
	if r == nil || c.method != mcp.ToolsCall {
		return
	}
	r.calls.Add(1)
	if reply == nil || reply.Kind() != mcp.KindResult || exchange.OutcomeOf(reply, nil).Result == exchange.ToolError {
		r.errors.Add(1)
	}
	latency := int64(time.Since(c.sentAt))
	if average := r.latency.Load(); average != 0 {
		latency = average + (latency-average)/latencyWindow
	}
	r.latency.Store(latency) // a concurrent sample can be lost
}
