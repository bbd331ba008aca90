package server

import (
	"errors"
	"io/fs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/atrest"
	"github.com/mcpraft/mcpraft/server/session"
)

// sessionsDir returns the directory of the "node" session backend.
func (s *dataPlane) sessionsDir() string { return s.node.Files().PathJoin(s.c.Node.Dir, "sessions") }

// sealedSessions returns the session directories and the last tool lists for data key rotation. A
// directory that was set aside as damaged cannot be resealed and must not stay under the old keys, so
// it is emptied. Its alarm remains active.
func (s *dataPlane) sealedSessions() []atrest.Part {
	keys, disk := s.node.DataKeys(), s.node.Files()
	if keys == nil {
		return nil
	}
	aside := s.sessionsDir() + session.DamagedSuffix
	empty := func(atrest.Did) error {
		names, err := disk.List(aside)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		for _, name := range names {
			err = errors.Join(err, disk.RemoveAll(disk.PathJoin(aside, name)))
		}
		return err
	}
	return []atrest.Part{keys.Files(s.sessionsDir(), s.lastSeenFile()), {Measure: func(atrest.Tally) {}, Reseal: empty}}
}

func (s *Server) storeOptions() fsm.Options {
	return fsm.Options{FS: s.node.Files(), Fatal: s.fatal, Notice: func(text string) { s.log.Warn(text, "of", "sessions") }}
}
