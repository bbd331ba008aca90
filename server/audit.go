package server

import (
	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/audit"
	"github.com/mcpraft/mcpraft/server/session"
	"github.com/mcpraft/mcpraft/trail"
)

// buildAudit creates the audit log.
func (s *dataPlane) buildAudit(self record.Principal) (err error) {
	var awaited func(*fsm.View) (bool, error)
	if s.c.Seed != nil {
		awaited = seeded
	}
	s.audit, err = audit.New(required(audit.Config{
		Node:       s.node,
		Self:       s.c.Node.Node,
		Actor:      self,
		Dir:        s.c.Node.Dir,
		Disk:       s.auditDisk(),
		Session:    sessionHash,
		Hash:       func(value []byte) []byte { return s.auth.Keys().MAC("audit argument", value) },
		Kept:       s.owner.exported,
		Seeded:     awaited,
		ListedName: s.listedName,
		MaskVia:    func(server, via string, value []byte) []byte { return s.guardrails.Mask(server, via, value) },
		Registerer: s.registry,
		Logger:     s.log,
	}, "Disk.Keys", "Seeded", "Mask"))
	return err
}

// auditDisk returns the audit storage settings, which seal events with the same keys as the node's
// state.
func (s *dataPlane) auditDisk() trail.Disk {
	if keys := s.node.DataKeys(); keys != nil {
		return trail.Disk{Keys: keys}
	}
	return trail.Plain
}

// sessionHash returns the hash by which the admin API identifies a session.
func sessionHash(id string) string {
	if own, ok := session.RecordID(id); ok {
		id = own
	}
	return session.Hash(id)
}
