package server

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/internal/observability/problems"
	"github.com/mcpraft/mcpraft/server/pulse"
)

// opOutcomes returns a node's latest outcomes at upstreams (docs/format/peer.md).
const opOutcomes = raftnode.FirstOp + 160

type outcomesRequest struct {
	Aliases []string `cbor:"1,keyasint,omitempty"`
}

// serveOutcomes serves opOutcomes, and returns a function that queries any node.
func (s *Server) serveOutcomes() func(ctx context.Context, node string, aliases []string) (problems.Report, error) {
	s.node.Watch(s.resetOutcomes)
	s.node.Handle(opOutcomes, peer.HandlerOf(func(_ context.Context, _ peer.From, q outcomesRequest) (problems.Report, error) {
		return s.outcomes.Report(q.Aliases), nil
	}))
	return func(ctx context.Context, node string, aliases []string) (problems.Report, error) {
		if node == s.c.Node.Node {
			return s.outcomes.Report(aliases), nil
		}
		return peer.Ask[problems.Report](ctx, s.node.Call, node, opOutcomes, outcomesRequest{aliases})
	}
}

// resetOutcomes discards the outcomes at the upstreams whose record or credentials have changed.
func (s *Server) resetOutcomes(changes []fsm.Change) {
	var credentials []string
	for _, c := range changes {
		if c.Noun == fsm.ChangedUpstream {
			s.outcomes.Reset(c.Key)
		} else if c.Noun == fsm.ChangedCredential {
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

// app returns this node's application statistics for a sample.
func (s *Server) app() pulse.App {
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
		if c.Noun != fsm.ChangedUpstream {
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
