// Package peer implements the transport between the nodes of a cluster. A single mutually
// authenticated port carries both RPCs between nodes and the Raft library's streams.
//
//	port, err := peer.New(peer.Config{…})
//	port.Handle(opHello, hello, peer.BeforeMembership())
//	go port.Run(ctx)                            // the owner must wait for it
//	answer, err := port.Call(ctx, "n2", opHello, body)
//	port.Handle(opReport.ServedBy(report)) // an Op, with CBOR bodies
//	r, err := opReport.Call(ctx, port, "n2", q)
//	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: port.RaftLayer()})
//
// # Handshake
//
// Connections use mutual TLS 1.3. Each certificate is signed by a cluster CA and names its node in
// a URI SAN, mcpraft://CLUSTER/NODE. ALPN selects RPCs (peer/1) or Raft (raft/1). The dialer then
// sends its identity (cluster, timeline, disk and process) and the disk ID that it wants to reach.
// The peer responds with its identity, or with a rejection that an operator can act on
// (docs/format/peer.md). The dialer sees a rejection as a fault.Unreachable error, and [ReasonOf]
// returns the reason.
//
// # Guarantees
//   - The peer holds the key of a certificate issued to that node of this cluster. A node is never
//     mistaken for another node, a cluster for another cluster with the same name, or a timeline
//     for another timeline.
//   - A Raft stream connects only to the disk ID that it was addressed to, so a node whose disk was
//     replaced cannot vote under its old identity.
//   - If two processes claim the same node name, only the first can connect, for as long as it
//     stays responsive.
//   - A call runs at most once. This package never resends it.
//   - When [Port.Run] returns, all goroutines have exited and all connections are closed.
//
// # Nodes without a cluster
//
// Until [Identity].ClusterID is set, a node knows only the name of its cluster. It can call and
// serve only the operations registered with [BeforeMembership], and Raft connections are
// temporarily rejected with [ReasonNoClusterID]. The Port reads the identity at every handshake and
// every call, so a node can join a cluster while it runs.
//
// # Dependencies
//
// The package does not interpret operations or their bodies, and does not track membership or
// leadership.
package peer
