package server

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/internal/upstreams/sources"
)

// buildSources creates the client for registries, which are subject to the same address and proxy rules
// as upstreams.
func (s *dataPlane) buildSources(self record.Principal) {
	s.sources = sources.New(required(sources.Config{
		Replica: s.node, Actor: self, Transport: s.transport(), Credential: required(upstreamCredentials{s.credentials}).Get,
		Alarms: s.node, Registerer: s.registry,
	}))
	s.node.Watch(s.sources.Changed)
	s.node.Duty("update checks", s.sources.Monitor)
}
