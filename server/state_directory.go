package server

import (
	"context"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/internal/operations/statedir"
)

// A StateDirectory configures the documents that the cluster applies when a majority of voters read
// the same content. The zero value disables it.
type StateDirectory struct {
	Read  func() ([]adminapi.Document, error) // returns the documents with their secrets; calls are serialized
	Role  string                              // the role with which they are applied
	Adopt bool                                // take over objects that have no owner or another owner
}

// buildStateDirectory returns this node's state directory, or nil if it has none. The leader task
// needs the admin API, so the caller registers it afterward.
func (s *Server) buildStateDirectory() *statedir.Directory {
	c := s.c.State
	if c.Read == nil {
		return nil
	}
	return statedir.New(required(statedir.Config{
		Node: s.node, Self: s.c.Node.Node, Keys: s.auth.Keys(), Logger: s.log, Read: c.Read,
		Ready: func() bool { return s.hasPolicy.Load() && s.auth.Keys().Err() == nil },
		Apply: func(ctx context.Context, term uint64) (adminapi.Plan, error) {
			return s.api.ApplyDirectory(ctx, term, c.Role, c.Adopt)
		},
	}))
}
