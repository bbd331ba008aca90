package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/problems"
	"github.com/mcpraft/mcpraft/server/operations/membership"
)

// Status returns the node's local status.
func (s *Server) Status() adminapi.Status {
	node := s.node.Status()
	status := adminapi.Status{
		Node:        node.Node,
		ClusterName: node.Cluster,
		Role:        node.Role,
		Leader:      node.Leader,
		Term:        node.Term,
		Committed:   node.CommitIndex,
		FirstLog:    node.FirstIndex,
		LastLog:     node.LastIndex,
		Durable:     node.DurableIndex,
		DiskBytes:   s.node.Storage().DiskBytes,
		Version:     s.c.Node.Binary,
		Started:     adminapi.TimeOf(s.started),
		Disk:        node.Disk.String(),
		Process:     node.Process.String(),
		Alarms:      membership.AlarmTexts(node.Alarms),
		DiskWarning: s.node.DiskWarning(),
		Attention:   slices.Concat(s.scim.Problems(node.Node), s.secrets.Problems(node.Node), clockProblems(s.node.ClockReport())),
		Protection:  s.keyManager.Protection(),
		OwnSessions: s.sessions.Own(),
		Messages:    s.front.RecentMessages(),
	}
	status.Attention = append(status.Attention, problems.OfEvictions(node.Node, s.processes.Evictions(), s.describeUser)...)
	status.Attention = append(status.Attention, s.homeArchiver.Problems()...)
	if !strings.EqualFold(s.c.Auth.PublicURL, s.listenerURL()) { // the default leads only to this node
		status.PublicURL = s.c.Auth.PublicURL
	}
	if s.c.Gateway.SandboxDir != "" {
		status.Sandbox = s.commands.SandboxStatus(s.c.Node.Node)
	}
	if !node.ClusterID.IsZero() {
		status.ClusterID = node.ClusterID.String()
	}
	return status
}

// Checks returns the individual checks of a health probe.
func (s *Server) Checks(probe string) []adminapi.Check {
	health := s.node.Health()
	switch probe {
	case adminapi.Livez:
		return []adminapi.Check{check("process", s.fatalError()), check("node", health.Live)}
	case adminapi.Startupz:
		c := check("started", s.ready())
		c.OK = s.wasReady.Load() || c.OK
		return []adminapi.Check{c}
	default:
		drain := adminapi.Check{Name: "accepting", OK: !s.draining.Load()}
		if !drain.OK {
			drain.Detail = "this node is stopping"
		}
		replica := check("replica", health.Ready)
		if err := s.node.Withdrawn(); err != nil {
			replica = check("replica", cmp.Or(health.Ready, err))
		} else if probe == adminapi.Readyz && !replica.OK { // the detail still reports what the node lacks
			replica.OK = s.node.CanServe() && s.access.Fresh() == nil
		}
		checks := []adminapi.Check{drain, check("node", health.Live), replica}
		for _, r := range s.rules.Rows() {
			if r.Health != nil {
				checks = append(checks, check(r.Name, r.Health()))
			}
		}
		return append(checks, check("audit", s.audit.Refuses()), check("policy", s.policyErr()))
	}
}

// passes reports whether every check of a health probe passes.
func (s *Server) passes(probe string) bool {
	return !slices.ContainsFunc(s.Checks(probe), func(c adminapi.Check) bool { return !c.OK })
}

// sheds reports whether clients should move to other nodes.
func (s *Server) sheds() bool { return s.node.Withdrawn() != nil || s.node.Removed() }

// ready returns the reason why this node should receive no traffic, or nil if it is ready.
func (s *Server) ready() error {
	if err := s.node.Health().Ready; err != nil {
		return err
	}
	var errs []error
	for _, r := range s.rules.Rows() {
		if r.Health != nil {
			errs = append(errs, r.Health())
		}
	}
	return errors.Join(append(errs, s.mcpRejection())...)
}

// DigestChecks returns the most recent digest checks in the log.
func (s *Server) DigestChecks() []adminapi.DigestCheck {
	var list []adminapi.DigestCheck
	for _, c := range s.node.DigestChecks() {
		list = append(list, adminapi.DigestCheck{Index: c.Index, Digest: c.Digest.String()})
	}
	return list
}

// Directories describes the SCIM directories.
func (s *Server) Directories(view *fsm.View, withUsers bool) ([]adminapi.DirectoryStatus, error) {
	return s.provisioning.Status(view, withUsers)
}

// UpstreamCertificates returns the stored certificates of the enabled upstreams, by alias.
func (s *Server) UpstreamCertificates(ctx context.Context) (map[string][]certexpiry.Certificate, error) {
	return s.certificates.OfUpstreams(ctx)
}

func check(name string, err error) adminapi.Check {
	if err == nil {
		return adminapi.Check{Name: name, OK: true}
	}
	return adminapi.Check{Name: name, Detail: err.Error()}
}
