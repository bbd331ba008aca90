// Package peerproto is the protocol in which nodes forward operations to the node that holds an
// upstream's process or connections. It defines the operations and their messages, and splits
// bodies that are too large for one frame. docs/format/peer.md specifies the format.
//
// Call [NewEndpoint] once. Then register a handler for each operation with [Handle], and send
// operations with [Call].
package peerproto
