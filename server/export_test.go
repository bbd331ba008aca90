package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// The isolation test uses these methods.

func (c *Config) SetDescriptors(n int64)             { c.descriptors = n }
func (s *Simulation) Capacity() *capacity.Node       { return s.plane.capacity }
func (s *Simulation) Accounts() *useraccount.Manager { return s.plane.accounts }
func (s *Simulation) Metrics() prometheus.Gatherer   { return s.plane.registry }
