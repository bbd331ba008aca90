package server

import (
	"context"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/archive"
)

// buildArchive creates the archiver for this node's backup destination and registers its leader
// tasks. Restore drills use the data directory's disk, which is large enough for the restored
// state.
func (s *Server) buildArchive(self record.Principal) {
	backups := archive.New(required(archive.Config{
		Options: s.c.Backup,
		Replica: s.node,
		Actor:   self,
		Node:    s.c.Node.Node,
		Process: s.node.Status().Process,
		Creator: s.c.Node.Node + " mcpraft " + s.c.Node.Binary,
		Scratch: filepath.Join(s.c.Node.Dir, "spool"),
		Keys:    s.auth.Keys(),

		TestRing:  s.auth.Keys().TestRing,
		ProbeKeys: func(ctx context.Context) bool { return s.custody.ProbeKeys(ctx) }, // custody is built later
	}, "Options"))
	s.archiver = archive.NewArchiver(backups, required(archive.ArchiverConfig{
		Log: s.node, Peers: s.node, Alarms: s.node,
		Metrics: archive.NewMetrics(s.registry), Logger: s.log,
	}))
	s.registry.MustRegister(s.archiver)
	if s.c.Backup.Store != nil {
		s.node.Duty("backup", s.archiver.BackUp)
		s.node.Duty("verify", s.archiver.Check)
		s.node.Duty("prune", s.archiver.Retain)
		s.node.Duty("watch", s.archiver.Watch)
	}
	if !s.c.Backup.PITR.Enabled {
		return
	}
	s.node.Duty("archive", s.archiver.Run)
	s.node.Duty("base", s.archiver.Rebase)
}
