package server

import (
	"errors"
	"io/fs"

	"github.com/mcpraft/mcpraft/internal/atrest"
	"github.com/mcpraft/mcpraft/server/session"
)

// sessionsDir is the folder of the sessions of the backend node.
func (s *Server) sessionsDir() string { return s.node.Files().PathJoin(s.c.Node.Dir, "sessions") }

// sealedSessions are the folders of sessions, for a change of the data keys. One that was put aside as damaged cannot
// be written anew, and must not stay as it is: it is emptied, and its alarm goes on.
func (s *Server) sealedSessions() []atrest.Part {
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
	return []atrest.Part{keys.Files(s.sessionsDir()), {Measure: func(atrest.Tally) {}, Reseal: empty}}
}
