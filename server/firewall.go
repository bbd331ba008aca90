package server

import (
	"context"
	"net"

	"github.com/mcpraft/mcpraft/server/firewall"
)

// buildFirewall creates the firewall for this node's ports.
func (s *dataPlane) buildFirewall(ctx context.Context) {
	s.firewall = firewall.New(required(firewall.Config{
		Node:       s.c.Node.Node,
		Replica:    s.node,
		Peers:      s.node,
		Ports:      firewall.Ports{MCP: portOf(s.c.MCP), TCP: portOf(s.c.TCP), Admin: portOf(s.c.Admin), Peer: portOf(s.c.Node.Listener)},
		File:       s.c.NftFile,
		Raise:      s.node.Raise,
		Clear:      s.node.Clear,
		Registerer: s.registry,
		Logger:     s.log,
	}))
	if err := s.firewall.Load(ctx); err != nil { // load before accepting connections; fails on a node without state
		s.log.Debug("firewall rules are not loaded yet", "err", err)
	}
}

// portOf returns the TCP port of l, or 0 if l is nil or in memory.
func portOf(l net.Listener) uint16 {
	if l == nil {
		return 0
	}
	tcp, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return 0
	}
	return uint16(tcp.Port)
}
