package server

import (
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/trace"
)

// buildTracing creates the tracer, which is nil if no collector is configured.
func (s *dataPlane) buildTracing() {
	s.c.Traces.Registerer, s.c.Traces.Logger = s.registry, s.log
	s.tracer = trace.New(s.c.Traces)
}

// superviseTracing adds the span exporter to the tree. It stops after the components that record
// spans.
func (s *dataPlane) superviseTracing(observability *supervise.Supervisor) {
	if s.tracer != nil {
		observability.Add("traces", s.tracer.Run, supervise.Permanent)
	}
}
