package server

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// supervision builds the supervision tree. The parts of core hold views of the same state and
// restart together; the others restart independently. Leader-only work runs as leader tasks
// (raftnode.Node.LeaderTask), whose failures the node contains in the same way.
func (s *Server) supervision() *supervise.Supervisor {
	t := s.superviseDataPlane()
	t.registry.Add("commands", func(ctx context.Context) error { return s.commands.Watch(ctx, s.node.Announce) }, supervise.Permanent)
	t.registry.Add("packages", func(ctx context.Context) error { return s.installer.Run(ctx, s.node, s.node.Announce) }, supervise.Permanent)
	t.registry.Add("trials", s.trials.Run, supervise.Permanent)
	t.observability.Add("readiness", s.watchReadiness, supervise.Permanent)
	t.observability.Add("audit sinks", s.sinks.Run, supervise.Permanent)
	t.observability.Add("audit index", s.auditReader.Run, supervise.Permanent)
	t.observability.Add("turns", s.restartLocks.Run, supervise.Permanent)
	t.observability.Add("certificates", s.certificates.Run, supervise.Permanent)
	if s.tracer != nil { // it stops after the components that record spans
		t.observability.Add("traces", s.tracer.Run, supervise.Permanent)
	}
	t.validation.Add("scrub", s.node.Scrub, supervise.Permanent)
	t.validation.Add("custody of keys", s.keyManager.Run, supervise.Permanent)
	t.transport.Add("admin", s.admin.Serve, supervise.Permanent)
	s.superviseClients(t.transport)
	return t.root
}

// branches holds the root of the supervision tree and the supervisors to which a Server adds workers.
type branches struct {
	root, registry, observability, validation, transport *supervise.Supervisor
}

// superviseDataPlane builds the tree with the workers of the data plane, except for its ports.
func (s *dataPlane) superviseDataPlane() branches {
	failures := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "mcpraft_worker_failures_total",
		Help: "Failures of supervised workers, by path and by whether the worker was restarted.",
	}, []string{"worker", "restarted"})
	s.registry.MustRegister(failures)
	o := supervise.Options{Logger: s.log, Failed: func(f supervise.Failure) {
		failures.WithLabelValues(f.Path, strconv.FormatBool(f.Restarts)).Inc()
	}}
	one := func(name string) *supervise.Supervisor { return supervise.New(name, supervise.OneForOne, o) }

	withRules := func(name string) *supervise.Supervisor {
		supervisor := one(name)
		for _, r := range s.rules.Rows() {
			if r.Supervisor == name {
				supervisor.Add(r.Name, r.Work, supervise.Permanent)
			}
		}
		return supervisor
	}

	registry := one("registry")
	callers := withRules("auth")
	callers.Add("users", s.users.Run, supervise.Permanent)
	callers.Add("provisioning", s.provisioning.Run, supervise.Permanent)
	callers.Add("challenges", s.challenges.Run, supervise.Permanent)
	callers.Add("policy", s.loadPolicy, supervise.Permanent)
	callers.Add("configuration", s.gate.Run, supervise.Permanent)
	sessions := one("sessions")
	sessions.Add("activity", s.activity.Run, supervise.Permanent)
	sessions.Add("streams", s.sessions.Run, supervise.Permanent)
	children := one("processes")
	children.Add("lease", s.placement.Run, supervise.Permanent)
	children.Add("files", s.homes.Run, supervise.Permanent)
	children.Add("home archives", s.homeArchiver.Run, supervise.Permanent)
	children.Add("returning homes", s.homes.RunReturns, supervise.Permanent)
	children.Add("leavers", s.leavers.Run, supervise.Permanent)
	core := supervise.New("core", supervise.OneForAll, o)
	core.AddSupervisor(registry)
	core.AddSupervisor(callers)
	core.AddSupervisor(sessions)
	resources := withRules("resources")
	resources.Add("word of changes", s.changeForwarder.Run, supervise.Permanent)
	resources.Add("cache", s.cache.Run, supervise.Permanent)
	core.AddSupervisor(resources)

	observability := withRules("observability")
	observability.Add("usage", s.usage.Run, supervise.Permanent)
	observability.Add("overload", func(ctx context.Context) error { return s.capacity.Run(ctx, s.node) }, supervise.Permanent)

	transport := one("transport")
	transport.AddSupervisor(children)
	transport.Add("tasks", s.router.Run, supervise.Permanent)

	validation := one("validation")
	root := one("mcpraft")
	root.AddSupervisor(core)
	root.AddSupervisor(observability)
	root.AddSupervisor(validation)
	root.AddSupervisor(transport) // last, so that it stops first
	return branches{root: root, registry: registry, observability: observability, validation: validation, transport: transport}
}

// superviseClients adds the MCP ports. Call it last, so that they stop first.
func (s *dataPlane) superviseClients(transport *supervise.Supervisor) {
	for _, p := range s.clients {
		transport.Add(p.Name, func(ctx context.Context) error { return s.serveMCP(ctx, p) }, supervise.Permanent)
	}
	transport.Add("revocations", s.front.Run, supervise.Permanent)
}

// readinessInterval is the polling interval for readiness.
const readinessInterval = time.Second

// watchReadiness records the end of startup, and logs each change of readiness with its reason.
func (s *Server) watchReadiness(ctx context.Context) error {
	tick := aligned.NewTicker(readinessInterval)
	defer tick.Stop()
	ready, told, awaited, unblocked := false, "", "", time.Now()
	for wait.For(ctx, tick.C) == nil {
		s.nodeStats.Take(time.Now()) // reuse this tick, so that idle nodes wake as rarely as possible
		err := s.ready()
		if s.c.Condition != nil && !s.draining.Load() {
			if now := s.statusLine(err); now != told {
				told = now
				s.c.Condition(now)
			}
		}
		if why := s.operatorErr(); why == nil {
			unblocked = time.Now()
		} else if why.Error() != awaited && time.Since(unblocked) > maxClusterWait { // a new cluster's members need a moment to join
			awaited = why.Error()
			s.log.Warn("waiting for an operator", "reason", awaited)
		}
		if now := err == nil; now != ready {
			ready = now
			if ready {
				s.wasReady.Store(true)
				s.log.Info("ready")
			} else {
				s.log.Warn("not ready", "reason", err.Error())
			}
		}
	}
	return nil
}

// statusLine returns a one-line node status. unready is the reason why the node is not ready, or
// nil.
func (s *Server) statusLine(unready error) string {
	node := s.node.Status()
	line := fmt.Sprintf("ready: %s is %s of cluster %s", node.Node, node.Role, node.Cluster)
	if unready != nil {
		line = "not ready: " + unready.Error()
	}
	for _, alarm := range node.Alarms {
		line += "; alarm " + alarm.Name
	}
	return line
}

// Workers returns the supervision tree.
func (s *Server) Workers() adminapi.Worker { return workerOf(s.tree.Tree()) }

func workerOf(n supervise.Node) adminapi.Worker {
	w := adminapi.Worker{
		Name:        n.Name,
		Strategy:    string(n.Strategy),
		State:       string(n.State),
		Restarts:    uint64(n.Restarts),
		LastFailure: n.LastError,
		Since:       adminapi.TimeOf(n.Since),
	}
	for _, child := range n.Children {
		w.Children = append(w.Children, workerOf(child))
	}
	return w
}
