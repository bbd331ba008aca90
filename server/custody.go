package server

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/atrest"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/custody"
)

// buildKeyManager creates this node's key manager. It then registers the leader task that maintains
// the key ring, which queries the key manager for the other nodes' root keys.
func (s *Server) buildKeyManager() {
	c := required(custody.Config{
		Options:  s.c.Keys,
		Self:     s.c.Node.Node,
		Mode:     s.c.Node.Encryption.Mode,
		Node:     s.node,
		Ring:     s.auth.Keys(),
		Rotation: s.auth.Rotation(),
		Parts:    append(s.sealedSessions(), atrest.Part{Measure: s.audit.Measure, Reseal: s.audit.Reseal}),
		Logger:   s.log,
	}, "Options", "Backups")
	if s.c.Backup.Store != nil {
		c.Backups = s.archiver.Backups
	}
	s.custody = custody.New(c)
	s.node.Duty("key ring", s.auth.Rotation().Run)
}

func (s *Server) rootKeys(ctx context.Context) []auth.Member { return s.custody.Members(ctx) }

func (s *Server) tryKeyRing(ctx context.Context, head []byte, uncached bool) []auth.TrialResult {
	return s.custody.Trial(ctx, head, uncached)
}
