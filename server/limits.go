package server

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/limit"
)

// buildLimits creates the cluster-wide rate limiter.
func (s *dataPlane) buildLimits(self record.Principal) {
	s.limits = limit.New(required(limit.Config{Node: s.node, Self: s.c.Node.Node, Actor: self, Registerer: s.registry, Logger: s.log}))
	s.limits.SetNameLookup(s.listedName)
}
