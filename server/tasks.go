package server

import (
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/router"
)

// Tasks configures the tasks that a node creates. The zero value selects the defaults.
type Tasks struct {
	PromoteAfter time.Duration // see router.Config
	Retention    time.Duration // of a task after it has ended; 0 means router.DefaultTaskRetention
	MaxResult    int           // in bytes; 0 means record.MaxTaskResult
}

func (s *dataPlane) taskStorage(self record.Principal) router.TaskStorage {
	c := s.c.Gateway.Tasks
	return router.TaskStorage{
		Node: s.node, Keys: s.auth.Keys(), MACs: s.auth.Keys().MACs, Self: record.TaskOwner{Node: s.c.Node.Node, Process: s.node.Status().Process}, Actor: self,
		Retention: c.Retention, MaxResult: c.MaxResult, Registerer: s.registry, Logger: s.log,
	}
}

// auditOutlived records a call that has ended after its client's request.
func (s *dataPlane) auditOutlived(m *exchange.Message) {
	s.front.Outlived(m)
	s.messageEnded(m, http.MethodPost, m.Request.Path())
}
