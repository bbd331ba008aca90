package server

import (
	"context"
	"maps"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
	"github.com/mcpraft/mcpraft/server/upstreams/packages"
)

// upstreamPrograms implements upstream.Programs.
type upstreamPrograms struct {
	*packages.Installer
	credentials *credential.Credentials
}

func (p upstreamPrograms) Variables(ctx context.Context, u *record.Upstream) (map[string]string, error) {
	all := make(map[string]string)
	for _, credential := range u.References() {
		values, err := p.credentials.Variables(ctx, u, credential.Name)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, values)
	}
	return all, nil
}

// offeredPackages returns the fields about packages in this node's member record.
func (s *dataPlane) offeredPackages() ([]record.Runner, []record.Installation) {
	return s.commands.Runners(), s.installer.Installations()
}

// buildTrials creates the trials of stdio servers, and lets the installer follow the upstreams.
func (s *Server) buildTrials() {
	s.trials = packages.NewTrials(s.c.Node.Node, s.node, s.installer, s.upstreams.TryProcess)
	s.node.Watch(s.installer.Changed)
}
