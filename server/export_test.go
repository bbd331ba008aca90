package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/internal/base/capacity"
	"github.com/mcpraft/mcpraft/server/internal/upstreams/connection"
)

// The isolation test uses these methods.

func (c *Config) SetDescriptors(n int64)            { c.descriptors = n }
func (s *Simulation) Capacity() *capacity.Node      { return s.plane.capacity }
func (s *Simulation) Accounts() *connection.Manager { return s.plane.accounts }
func (s *Simulation) Metrics() prometheus.Gatherer  { return s.plane.registry }
