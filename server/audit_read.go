package server

import (
	"path/filepath"

	"github.com/mcpraft/mcpraft/server/audit"
)

// newReader returns a reader for audit log queries.
func (s *Server) newReader() *audit.Reader {
	return audit.NewReader(required(audit.ReaderConfig{
		Node: s.node, Self: s.c.Node.Node, Dir: filepath.Join(s.c.Node.Dir, "audit"), Disk: s.auditDisk(), Flush: s.audit.Flush, Hash: s.audit.Hash,
	}, "Disk.Keys"))
}
