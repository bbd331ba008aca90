package server

import (
	"context"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/audit"
	"github.com/mcpraft/mcpraft/server/sink"
)

// auditDirectory is the subdirectory of the data directory that holds the audit log chains.
const auditDirectory = "audit"

// buildSinks creates the sinks that export audit events.
func (s *Server) buildSinks(self record.Principal) {
	s.sinks = sink.New(required(sink.Config{
		Sinks:      s.c.Sinks,
		Dir:        filepath.Join(s.c.Node.Dir, auditDirectory),
		Disk:       s.auditDisk(),
		Node:       s.c.Node.Node,
		Replica:    s.node,
		Actor:      self,
		Alarms:     s.node,
		Row:        audit.RowOf,
		Members:    s.reachable,
		Registerer: s.registry,
		Logger:     s.log,
	}, "Disk.Keys"))
}

// reachable reports for each node of the cluster whether it is reachable.
func (s *Server) reachable(ctx context.Context) (map[string]bool, error) {
	members, err := s.node.Members(ctx)
	if err != nil {
		return nil, err
	}
	there := make(map[string]bool, len(members))
	for i := range members {
		there[members[i].Node] = members[i].Reachable
	}
	return there, nil
}

func (s *Server) exported(chain string) uint64 { return s.sinks.Has(chain) }
