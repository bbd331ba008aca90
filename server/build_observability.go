package server

import (
	"context"
	"errors"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/observability/auditsink"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/server/observability/machine"
	"github.com/mcpraft/mcpraft/server/observability/nodemetrics"
	"github.com/mcpraft/mcpraft/server/observability/nodestats"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/observability/usage"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// buildTracing creates the tracer, which is nil if no collector is configured.
func (s *dataPlane) buildTracing() {
	s.c.Traces.Registerer, s.c.Traces.Logger = s.registry, s.log
	s.tracer = trace.New(s.c.Traces)
}

// buildAudit creates the audit log.
func (s *dataPlane) buildAudit(self record.Principal) (err error) {
	var awaited func(*fsm.View) (bool, error)
	if s.c.Seed != nil {
		awaited = seeded
	}
	s.audit, err = audit.New(s.node, auditRedactor{s}, s.listedName, s.owner.exported, audit.Config{
		Self: s.c.Node.Node, Actor: self, Dir: s.c.Node.Dir, Disk: s.auditDisk(), Seeded: awaited, Registerer: s.registry, Logger: s.log,
		Roots: s.c.Node.Encryption.Roots, Keys: s.node.DataKeys(),
	})
	return err
}

// An auditRedactor implements audit.Redactor.
type auditRedactor struct{ s *dataPlane }

func (auditRedactor) HashSession(id string) string { return sessionHash(id) }

func (r auditRedactor) HashArgument(value []byte) []byte {
	return r.s.auth.Keys().MAC("audit argument", value)
}

func (r auditRedactor) Mask(server, via string, value []byte) []byte {
	return r.s.guardrails.Mask(server, via, value)
}

// auditDisk returns the audit storage settings, which seal events with the same keys as the node's
// state.
func (s *dataPlane) auditDisk() auditstore.Disk {
	if keys := s.node.DataKeys(); keys != nil {
		return auditstore.Disk{Keys: keys}
	}
	return auditstore.Plain
}

// sessionHash returns the hash by which the admin API identifies a session.
func sessionHash(id string) string {
	if own, ok := session.RecordID(id); ok {
		id = own
	}
	return session.Hash(id)
}

// newReader returns a reader for audit log queries.
func (s *Server) newReader() *audit.Reader {
	return audit.NewReader(s.node, s.audit, audit.ReaderConfig{
		Self: s.c.Node.Node, Dir: audit.DirIn(s.c.Node.Dir), Disk: s.auditDisk(), Issuers: s.issuerIDs(),
		View: func(ctx context.Context) (*fsm.View, error) {
			view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
			return view, err
		},
	})
}

// buildSinks creates the sinks that export audit events.
func (s *Server) buildSinks(self record.Principal) {
	s.sinks = auditsink.New(s.node, s.node, s.reachable, audit.RowOf, auditsink.Config{
		Sinks: s.c.Sinks, Dir: audit.DirIn(s.c.Node.Dir), Disk: s.auditDisk(), Node: s.c.Node.Node, Actor: self, Registerer: s.registry, Logger: s.log,
	})
}

// reachable reports for each node of the cluster whether it is reachable.
func (s *Server) reachable(ctx context.Context) (map[string]bool, error) {
	members, err := s.node.Members(ctx)
	if err != nil {
		return nil, err
	}
	there := make(map[string]bool, len(members))
	for i := range members {
		there[members[i].Node] = members[i].Reachable
	}
	return there, nil
}

func (s *Server) exported(chain string) uint64 { return s.sinks.Has(chain) }

// opFlushUsage makes a node commit its usage counts (docs/format/peer.md).
var opFlushUsage = peer.Op[struct{}, bool](peerop.FlushUsage)

// buildUsage creates the recorder of usage history.
func (s *dataPlane) buildUsage(self record.Principal) {
	snapshot := func() *catalog.Snapshot { return s.catalog.Now() }
	s.usage = usage.New(s.node, s.audit.UsageMode, snapshot, usage.Config{Actor: self, Dir: s.c.Node.Dir, Logger: s.log})
	s.node.Watch(s.usage.Changed)
	s.node.LeaderTask("usage", s.usage.Maintain)
}

// messageEnded counts and audits a message. Audit rules do not affect the count.
func (s *dataPlane) messageEnded(m *exchange.Message, method, endpoint string) {
	s.outcomes.Message(m)
	s.usage.Count(m)
	s.audit.Message(m, method, endpoint)
}

// partEnded is like messageEnded, for one resource of a subscription.
func (s *dataPlane) partEnded(m *exchange.Message) {
	s.usage.Count(m)
	s.audit.Part(m)
}

// flushUsage commits this node's counts, and the names and groups of their users. It reports success.
func (s *dataPlane) flushUsage(ctx context.Context) bool {
	return errors.Join(s.usage.Flush(ctx), s.users.Flush(ctx)) == nil
}

// opOutcomes returns a node's latest outcomes at upstreams (docs/format/peer.md).
var opOutcomes = peer.Op[outcomesRequest, problems.Report](peerop.Outcomes)

type outcomesRequest struct {
	Aliases []string `cbor:"1,keyasint,omitempty"`
}

// serveOutcomes serves opOutcomes, and returns a function that queries any node.
func (s *Server) serveOutcomes() func(ctx context.Context, node string, aliases []string) (problems.Report, error) {
	s.node.Watch(s.resetOutcomes)
	s.node.Handle(opOutcomes.ServedBy(func(_ context.Context, _ peer.From, q outcomesRequest) (problems.Report, error) {
		return s.outcomes.Report(q.Aliases), nil
	}))
	return func(ctx context.Context, node string, aliases []string) (problems.Report, error) {
		if node == s.c.Node.Node {
			return s.outcomes.Report(aliases), nil
		}
		return opOutcomes.Call(ctx, s.node, node, outcomesRequest{aliases})
	}
}

// resetOutcomes discards the outcomes at the upstreams whose record or credentials have changed.
func (s *Server) resetOutcomes(changes []fsm.Change) {
	var credentials []string
	for _, c := range changes {
		if c.Kind == fsm.ChangedUpstream {
			s.outcomes.Reset(c.Key)
		} else if c.Kind == fsm.ChangedCredential {
			credentials = append(credentials, c.Key)
		}
	}
	if len(credentials) == 0 {
		return
	}
	view, _, err := s.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return // the node is stopping
	}
	defer view.Close()
	for alias := range s.outcomes.Report(nil) {
		u, _ := view.Upstream(0, alias) // a removed upstream has no credentials
		if slices.ContainsFunc(credentials, func(name string) bool {
			return name == u.Credential || name == u.HeaderCredential || name == u.ClientCredential
		}) {
			s.outcomes.Reset(alias)
		}
	}
}

// buildNodeMetrics creates the statistics and the metrics of the node itself.
func (s *Server) buildNodeMetrics() {
	s.nodeStats = nodestats.New(machine.New(s.c.Node.Dir).Read, s.app)
	ready := func() bool { return s.passes(adminapi.Readyz) }
	s.registry.MustRegister(nodemetrics.NewCollector(s.node, ready, s.nodeStats.Machine, s.c.Node.Binary, s.started))
}

// app returns this node's application statistics for a sample.
func (s *Server) app() nodestats.App {
	a := s.front.Sample()
	status := s.node.Status()
	a.Raft = adminapi.RaftSample{Role: status.Role, Term: status.Term, Leader: status.Leader, Applied: status.AppliedIndex, Committed: status.CommitIndex}
	a.Commits = s.commits.Take()
	a.Resources = uint64(len(s.catalog.Now().Shown.Items(catalog.Resource)))
	if view, _, err := s.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any}); err == nil {
		a.Sessions, _ = view.SessionCount(0) // 0 on error, which happens only during shutdown
		view.Close()
	}
	a.OwnSessions = s.sessions.Own()
	return a
}

// lists reports whether an upstream has a tool.
func (s *dataPlane) lists(upstream, tool string) bool {
	slice, ok := s.catalog.Now().All.Slice(upstream)
	return ok && slice.Tool(tool) != nil
}

// deleteToolMetrics deletes the tool metrics of removed upstreams.
func (s *Server) deleteToolMetrics(changes []fsm.Change) {
	for _, c := range changes {
		if c.Kind != fsm.ChangedUpstream {
			continue
		}
		view, _, err := s.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
		if err != nil {
			return
		}
		if _, err := view.Upstream(c.Scope, c.Key); fault.Of(err) == fault.NotFound {
			s.front.Forget(c.Key)
		}
		view.Close()
	}
}
