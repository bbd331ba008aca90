package peer

import (
	"errors"
	"log/slog"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Reason is a short code for why a connection was rejected or failed. It is used as a metric
// label and as the error's "reason" detail. The constants below are the only values.
type Reason string

const (
	ReasonTLS           Reason = "tls"            // the TLS handshake did not complete
	ReasonCertExpired   Reason = "cert_expired"   // a certificate or its CA is outside its validity period
	ReasonCertUntrusted Reason = "cert_untrusted" // not signed by a trusted CA
	ReasonCertName      Reason = "cert_name"      // the certificate names no node, or not the expected or claimed node
	ReasonCertRevoked   Reason = "cert_revoked"   // the cluster has revoked the certificate
	ReasonCluster       Reason = "cluster"        // different cluster name
	ReasonClusterID     Reason = "cluster_id"     // different cluster with the same name
	ReasonNoClusterID   Reason = "no_cluster_id"  // one side has no cluster yet
	ReasonTimeline      Reason = "timeline"       // same cluster, different timeline
	ReasonDisk          Reason = "disk"           // addressed to a different disk ID
	ReasonOwnName       Reason = "own_name"       // another process uses this node's name
	ReasonDuplicate     Reason = "duplicate"      // the node is already connected from another process
	ReasonHello         Reason = "hello"          // malformed hello
	ReasonFormat        Reason = "format"         // unsupported hello version
	ReasonProtocol      Reason = "protocol"       // ALPN selected no supported protocol
	ReasonLimit         Reason = "limit"          // too many connections
	ReasonNoRaft        Reason = "no_raft"        // Raft is not running on the peer
	ReasonStopped       Reason = "stopped"        // the port has been shut down
	ReasonUnknownNode   Reason = "unknown_node"   // the node's address is unknown
	ReasonNetwork       Reason = "network"        // the connection failed or broke during the handshake
	ReasonOther         Reason = "other"          // an unknown reason sent by a newer node
)

var reasons = map[Reason]bool{
	ReasonTLS: true, ReasonCertExpired: true, ReasonCertUntrusted: true, ReasonCertName: true, ReasonCertRevoked: true, ReasonCluster: true,
	ReasonClusterID: true, ReasonNoClusterID: true, ReasonTimeline: true, ReasonDisk: true, ReasonOwnName: true,
	ReasonDuplicate: true, ReasonHello: true, ReasonFormat: true, ReasonProtocol: true, ReasonLimit: true,
	ReasonNoRaft: true, ReasonStopped: true, ReasonUnknownNode: true, ReasonNetwork: true, ReasonOther: true,
}

const reasonDetail = "reason"

// Level returns the log level for a rejection with reason r. ReasonNoClusterID is logged at debug
// level, because it occurs during every bootstrap.
func (r Reason) Level() slog.Level {
	if r == ReasonNoClusterID {
		return slog.LevelDebug
	}
	return slog.LevelWarn
}

// ReasonOf returns the Reason in err, or "" if err has none.
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*fault.Error](err); ok {
		return Reason(e.Details[reasonDetail])
	}
	return ""
}

func reject(r Reason, k fault.Kind, format string, args ...any) *fault.Error {
	return fault.New(k, format, args...).WithDetail(reasonDetail, string(r))
}
