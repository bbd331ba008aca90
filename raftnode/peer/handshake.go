package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// admit starts the handshake on an accepted connection. If too many handshakes are in progress, it
// closes the oldest. A real node finishes in milliseconds, and idle unauthenticated clients must
// not lock nodes out.
func (p *Port) admit(nc net.Conn) {
	if oldest := p.addHalfOpen(nc); oldest != nil {
		p.recordRejection(oldest, "", reject(ReasonLimit, fault.Overloaded, "the limit of %d concurrent handshakes is reached, and this connection is the oldest", p.o.Limits.HalfOpen))
		_ = oldest.Close()
	}
	if !p.spawn(func() { p.serveAccepted(nc) }) {
		p.end(nc)
		_ = nc.Close()
	}
}

// addHalfOpen adds nc to the half-open connections. If the limit is reached, it evicts and returns
// the oldest.
func (p *Port) addHalfOpen(nc net.Conn) (oldest net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.halfOpen) >= p.o.Limits.HalfOpen {
		oldest = p.halfOpen[0]
		p.halfOpen = slices.Delete(p.halfOpen, 0, 1)
	}
	p.halfOpen = append(p.halfOpen, nc)
	return oldest
}

// end removes nc from the half-open connections, if present.
func (p *Port) end(nc net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.halfOpen = slices.DeleteFunc(p.halfOpen, func(c net.Conn) bool { return c == nc })
}

// serveAccepted performs the handshake on an accepted connection and then serves it.
func (p *Port) serveAccepted(nc net.Conn) {
	s, err := p.handshake(nc)
	p.end(nc)
	if err != nil {
		_ = nc.Close()
		return
	}
	p.resetBackoff(s.other.Node)
	if s.layer != nil {
		s.layer.offer(s)
		return
	}
	p.serve(s)
}

// handshake performs the server side of the handshake. A rejected peer is sent the reason.
func (p *Port) handshake(nc net.Conn) (*stream, error) {
	_ = nc.SetDeadline(time.Now().Add(p.o.Limits.HandshakeTimeout)) // the next read reports any error
	defer context.AfterFunc(p.ctx, func() { _ = nc.Close() })()

	tc := tls.Server(nc, p.o.Credentials.serverTLS())
	if err := tc.HandshakeContext(p.ctx); err != nil {
		if errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) {
			return nil, err // closed by admit, by shutdown, or by a client that only probed the port
		}
		err := p.o.Credentials.describeTLS(err)
		p.recordRejection(nc, "", err)
		return nil, err
	}
	name, err := p.o.Credentials.verifyPeer(tc.ConnectionState(), x509.ExtKeyUsageClientAuth)
	if err != nil {
		p.sendRejection(tc, name.Node, err)
		return nil, err
	}
	s, err := p.readHello(tc, name)
	if err != nil {
		p.sendRejection(tc, name.Node, err)
		return nil, err
	}
	own := wireIdentity(p.o.Identity())
	if err := writeHello(tc, &helloResponse{From: &own}); err != nil {
		_ = s.Close()
		return nil, err
	}
	_ = nc.SetDeadline(time.Time{})
	return s, nil
}

// readHello reads the dialer's hello and accepts or rejects the connection.
func (p *Port) readHello(tc *tls.Conn, name Name) (*stream, error) {
	own := p.o.Identity()
	if err := matchName(name, Name{Cluster: own.Cluster}); err != nil {
		return nil, err
	}
	protocol := tc.ConnectionState().NegotiatedProtocol
	if protocol != protocolCalls && protocol != protocolRaft {
		return nil, reject(ReasonProtocol, fault.Unsupported, "unsupported protocol %q: this node supports %s and %s", protocol, protocolCalls, protocolRaft)
	}
	var h hello
	if err := readHello(tc, &h); err != nil {
		return nil, err
	}
	if h.From.Node != name.Node {
		return nil, reject(ReasonCertName, fault.Unauthenticated, "certificate is for node %s, but the hello message is from %s", name.Node, h.From.Node).
			WithStep(fault.StepRenewCertificate).
			WithHint("issue a certificate with `mcpraft cluster cert issue %s`", h.From.Node)
	}
	s := &stream{Conn: tc, port: p, protocol: protocol, other: Identity(h.From), accepted: true}
	if protocol == protocolRaft {
		s.layer = p.raftLayer()
	}
	if err := p.decide(own, h.Target, s); err != nil {
		return nil, err
	}
	return s, p.register(s)
}

// decide returns an error if the peer on s is not allowed to connect to own with the negotiated
// protocol.
func (p *Port) decide(own Identity, target record.ID, s *stream) error {
	other := s.other
	member, err := checkSameCluster(own, other)
	switch {
	case err != nil:
		return err
	case other.Node == own.Node && other.Process != own.Process:
		return reject(ReasonOwnName, fault.Conflict, "duplicate node name %s: it is used by process %s on this node and by the remote process %s",
			own.Node, own.Process.Short(), other.Process.Short()).WithHint("give each node a unique name")
	case !target.IsZero() && target != own.Disk:
		return reject(ReasonDisk, fault.Conflict, "target disk %s does not match: this node's disk was replaced and is now %s", target.Short(), own.Disk.Short()).
			WithHint("remove the old disk with `mcpraft cluster remove %s`", own.Node)
	case s.protocol == protocolCalls:
		return nil
	case target.IsZero():
		return reject(ReasonHello, fault.Invalid, "hello: a Raft stream must specify its target disk")
	case !member:
		return reject(ReasonNoClusterID, fault.Unavailable, "cannot start Raft replication until both nodes are cluster members; node %s has not joined yet", unjoinedNode(own, other)).
			After(p.o.Limits.RedialMin)
	case s.layer == nil:
		return reject(ReasonNoRaft, fault.Unavailable, "Raft is not running on node %s", own.Node).After(p.o.Limits.RedialMin)
	}
	return nil
}

// checkSameCluster checks that two identities name the same cluster and timeline. member is true if
// both nodes have joined the cluster. If member is false and err is nil, at least one node has not
// joined yet.
func checkSameCluster(own, other Identity) (member bool, err error) {
	switch {
	case own.Cluster != other.Cluster:
		return false, reject(ReasonCluster, fault.Conflict, "cluster name mismatch: this is cluster %s, but the other node has %s", own.Cluster, other.Cluster).
			WithStep(fault.StepConfigure).
			WithHint("check the addresses and cluster.name in the configuration")
	case own.ClusterID.IsZero() || other.ClusterID.IsZero():
		return false, nil
	case own.ClusterID != other.ClusterID:
		return false, reject(ReasonClusterID, fault.Conflict, "two clusters have the same name: this is cluster %s with ID %s, but the other node has ID %s",
			own.Cluster, own.ClusterID.Short(), other.ClusterID.Short()).
			WithHint("one of the clusters was bootstrapped by mistake; to join a node, start it with an empty data directory")
	case own.Timeline != other.Timeline:
		return false, reject(ReasonTimeline, fault.Conflict, "timeline mismatch: this is cluster %s, timeline %s, but the other node has timeline %s", own.Cluster, own.Timeline, other.Timeline).
			WithHint("the cluster was recovered: rejoin the node that has the older timeline with an empty data directory")
	}
	return true, nil
}

// unjoinedNode returns the name of whichever node has no cluster yet.
func unjoinedNode(own, other Identity) string {
	if own.ClusterID.IsZero() {
		return own.Node
	}
	return other.Node
}

// sendRejection sends the reason for a rejection and waits briefly for the dialer to close the
// connection. Closing a socket with unread data resets the connection, which could discard the
// message.
func (p *Port) sendRejection(tc *tls.Conn, node string, err error) {
	if _, ok := errors.AsType[*fault.Error](err); !ok {
		return // the connection is broken, so nothing can be sent
	}
	p.recordRejection(tc, node, fault.As(err))
	if writeHello(tc, &helloResponse{Refusal: toWire(err)}) != nil || tc.CloseWrite() != nil {
		return
	}
	_ = tc.SetReadDeadline(time.Now().Add(time.Second))
	_, _ = io.Copy(io.Discard, io.LimitReader(tc, 2*maxHello))
}

// recordRejection counts and logs a rejected connection. node is empty unless a trusted certificate
// identifies the peer.
func (p *Port) recordRejection(nc net.Conn, node string, err *fault.Error) {
	reason := ReasonOf(err)
	p.o.Metrics.rejected.WithLabelValues(string(reason)).Inc()
	from := nc.RemoteAddr().String()
	who := node
	if who == "" {
		who, _, _ = net.SplitHostPort(from)
	}
	if p.logLimiter.allow(who + " " + string(reason)) {
		p.log.Log(context.Background(), reason.Level(), "rejected a peer connection", "node", node, "from", from, "reason", string(reason), "error", err)
	}
}

func writeHello(w io.Writer, v any) error {
	b, err := encodeHello(v)
	if err != nil {
		return err
	}
	_, err = w.Write(b)
	return err
}

// A dialTarget identifies the peer to connect to.
type dialTarget struct {
	protocol string
	addr     string
	node     string     // empty means any node at addr
	disk     record.ID  // zero means any disk
	layer    *RaftLayer // owner of a Raft stream; nil for RPC connections
}

func (g dialTarget) String() string {
	if g.node == "" {
		return "the node at " + g.addr
	}
	return "node " + g.node + " (" + g.addr + ")"
}

// dial opens a connection to g. Errors have kind Unreachable, name the node and address, and
// include the reason and hint of a rejection.
func (p *Port) dial(ctx context.Context, g dialTarget) (*stream, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, p.o.Limits.HandshakeTimeout, errHandshake)
	defer cancel()
	s, err := p.connect(ctx, g)
	result := "ok"
	if err != nil {
		if ctx.Err() != nil && ReasonOf(err) == "" {
			err = context.Cause(ctx)
		}
		e := unreachable(g, err)
		result, err = e.Details[reasonDetail], e
	}
	p.o.Metrics.dials.WithLabelValues(g.protocol, result).Inc()
	return s, err
}

var errHandshake = errors.New("the handshake timed out")

// unreachable wraps err as an Unreachable error for g. A rejection's original kind would be
// misleading, because the caller's request is not at fault.
func unreachable(g dialTarget, err error) *fault.Error {
	e := reject(ReasonNetwork, fault.Unreachable, "cannot reach %s: %w", g, err)
	if why, ok := errors.AsType[*fault.Error](err); ok {
		e = reject(ReasonOf(why), fault.Unreachable, "cannot reach %s: %s", g, why.Message)
		e.Hint, e.RetryAfter, e.Cause = why.Hint, why.RetryAfter, why.Cause
	}
	return e
}

// rejectionError converts a rejection received from the peer into an error.
func rejectionError(w *wireFault) error {
	e := w.fault()
	e.Message = "it rejected the connection: " + e.Message
	if !reasons[ReasonOf(e)] {
		return e.WithDetail(reasonDetail, string(ReasonOther)) // unknown reason from a newer node
	}
	return e
}

func (p *Port) connect(ctx context.Context, g dialTarget) (*stream, error) {
	if p.ctx.Err() != nil {
		return nil, errStopped
	}
	own := p.o.Identity()
	if g.protocol == protocolRaft && own.ClusterID.IsZero() {
		return nil, reject(ReasonNoClusterID, fault.Unavailable, "this node has not joined a cluster yet")
	}
	nc, err := p.o.Dial(ctx, g.addr)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	tc := tls.Client(nc, p.o.Credentials.clientTLS(g.protocol, Name{own.Cluster, g.node}))
	s, err := p.clientHandshake(ctx, tc, own, g)
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	return s, nil
}

// clientHandshake performs the client side of the handshake.
func (p *Port) clientHandshake(ctx context.Context, tc *tls.Conn, own Identity, g dialTarget) (*stream, error) {
	if err := tc.HandshakeContext(ctx); err != nil {
		if ctx.Err() != nil {
			return nil, err
		}
		return nil, p.o.Credentials.describeTLS(err)
	}
	if err := writeHello(tc, &hello{From: wireIdentity(own), Target: g.disk}); err != nil {
		return nil, err
	}
	var w helloResponse
	if err := readHello(tc, &w); err != nil {
		return nil, err
	}
	if w.Refusal != nil {
		return nil, rejectionError(w.Refusal)
	}
	other := Identity(*w.From)
	name, err := nameOf(tc.ConnectionState().PeerCertificates[0])
	switch {
	case err != nil:
		return nil, err
	case other.Node != name.Node:
		return nil, reject(ReasonCertName, fault.Unauthenticated, "its certificate is for node %s, but it identifies as %s", name.Node, other.Node)
	case !g.disk.IsZero() && other.Disk != g.disk:
		return nil, reject(ReasonDisk, fault.Conflict, "it has disk %s, expected %s", other.Disk.Short(), g.disk.Short())
	}
	s := &stream{Conn: tc, port: p, protocol: g.protocol, other: other, layer: g.layer}
	return s, p.register(s)
}
