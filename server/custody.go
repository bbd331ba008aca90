package server

import (
	"github.com/mcpraft/mcpraft/internal/atrest"
	"github.com/mcpraft/mcpraft/server/custody"
)

// buildCustody makes what looks after the keys of this node, and lets the leader keep the key ring: that
// asks it for the root keys of the others.
func (s *Server) buildCustody() {
	c := custody.Config{
		Options:  s.c.Keys,
		Self:     s.c.Node.Node,
		Mode:     s.c.Node.Encryption.Mode,
		Node:     s.node,
		Ring:     s.auth.Keys(),
		Rotation: s.auth.Rotation(),
		Parts:    append(s.sealedSessions(), atrest.Part{Measure: s.audit.Measure, Reseal: s.audit.Reseal}),
		Logger:   s.log,
	}
	if s.c.Backup.Store != nil {
		c.Backups = s.archiver.Backups
	}
	s.custody = custody.New(c)
	s.node.Duty("key ring", s.auth.Rotation().Run)
}
