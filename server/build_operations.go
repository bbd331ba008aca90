package server

import (
	"context"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/keyring"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/server/operations/certificates"
	"github.com/mcpraft/mcpraft/server/operations/keymanager"
	"github.com/mcpraft/mcpraft/server/operations/membership"
	"github.com/mcpraft/mcpraft/server/operations/restartlock"
	"github.com/mcpraft/mcpraft/server/operations/seed"
	"github.com/mcpraft/mcpraft/server/operations/statedir"
)

// buildOperations creates backups, the key manager, the membership, restart locks and the certificate monitor.
func (s *Server) buildOperations(self record.Principal) {
	s.buildArchive(self)
	s.buildKeyManager()
	s.membership = membership.New(s.node, s.placement, s.upstreams, s.front.Running, membership.Config{Self: s.c.Node.Node, Drain: s.c.Drain, Logger: s.log})
	s.restartLocks = restartlock.NewWatcher(s.node, self, s.membership.Members)
	s.certificates = certificates.NewMonitor(s.node, s.c.Certificates, s.credentials)
	s.registry.MustRegister(s.certificates)
}

// buildSeeder registers the leader task that stores the initial settings of a new cluster.
func (s *Server) buildSeeder(self record.Principal) {
	if s.c.Seed != nil {
		seedTask := &seed.Seeder{Node: s.node, Actor: self, Name: s.c.Node.Node, Process: s.node.Status().Process, Seeds: s.c.Seed.seeds()}
		s.node.LeaderTask("seed", seedTask.Run)
	}
}

// buildArchive creates the archiver for this node's backup destination and registers its leader
// tasks. Restore drills use the data directory's disk, which is large enough for the restored
// state.
func (s *Server) buildArchive(self record.Principal) {
	backups := archive.New(s.node, s.auth.Keys(), archive.Config{
		Options: s.c.Backup,
		Actor:   self,
		Node:    s.c.Node.Node,
		Process: s.node.Status().Process,
		Creator: s.c.Node.Node + " mcpraft " + s.c.Node.Binary,
		Homes:   s.homeArchiver,
		Scratch: filepath.Join(s.c.Node.Dir, "spool"),
	})
	s.openHome = backups.OpenHome
	probeKeys := func(ctx context.Context) bool { return s.keyManager.ProbeKeys(ctx) } // the key manager needs the backups
	s.archiver = archive.NewArchiver(backups, s.node, s.node, s.node, probeKeys, archive.ArchiverConfig{Metrics: archive.NewMetrics(s.registry), Logger: s.log})
	s.registry.MustRegister(s.archiver, s.homeArchiver)
	s.node.Watch(s.archiver.HomesChanged)
	s.node.LeaderTask("home archives", s.archiver.WatchHomes)
	if s.c.Backup.Store != nil {
		s.node.LeaderTask("backup", s.archiver.BackUp)
		s.node.Watch(s.archiver.Changed)
		s.node.LeaderTask("verify", s.archiver.Check)
		s.node.LeaderTask("prune", s.archiver.Retain)
		s.node.LeaderTask("watch", s.archiver.Watch)
	}
	if !s.c.Backup.PITR.Enabled {
		return
	}
	s.node.LeaderTask("archive", s.archiver.Run)
	s.node.LeaderTask("base", s.archiver.Rebase)
}

// buildKeyManager creates this node's key manager. It then registers the leader task that maintains
// the key ring, which queries the key manager for the other nodes' root keys.
func (s *Server) buildKeyManager() {
	c := keymanager.Config{Options: s.c.Keys, Self: s.c.Node.Node, Mode: s.c.Node.Encryption.Mode, Logger: s.log}
	if s.c.Backup.Store != nil {
		c.Backups = s.archiver.Backups
	}
	parts := append(s.sealedSessions(), atrest.Part{Measure: s.audit.Measure, Reseal: s.audit.Reseal})
	s.keyManager = keymanager.New(s.node, s.auth.Keys(), s.auth.Rotation(), parts, c)
	s.node.LeaderTask("key ring", s.auth.Rotation().Run)
}

func (s *Server) rootKeys(ctx context.Context) []keyring.Member { return s.keyManager.Members(ctx) }

func (s *Server) tryKeyRing(ctx context.Context, head []byte, uncached bool) []keyring.TrialResult {
	return s.keyManager.Trial(ctx, head, uncached)
}

// buildStateDirectory returns this node's state directory, or nil if it has none. The leader task
// needs the admin API, so the caller registers it afterward.
func (s *Server) buildStateDirectory() *statedir.Directory {
	c := s.c.State
	if c.Read == nil {
		return nil
	}
	ready := func() bool { return s.hasPolicy.Load() && s.auth.Keys().Err() == nil }
	apply := func(ctx context.Context, term uint64) (adminapi.Plan, error) {
		return s.api.ApplyDirectory(ctx, term, c.Role, c.Adopt)
	}
	return statedir.New(s.node, s.auth.Keys(), c.Read, ready, apply, statedir.Config{Self: s.c.Node.Node, Logger: s.log})
}
