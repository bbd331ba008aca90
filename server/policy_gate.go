package server

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// policyRetry is the pause between two attempts to load the policy.
const policyRetry = 50 * time.Millisecond

// seedsSince is the cluster version that the seeds wait for.
const seedsSince = 2

// policyErr returns an error until this node enforces the cluster's policy: access rules, rate
// limits, the firewall and audit settings. Until then the node is not ready and rejects every MCP
// message, because each of the four allows everything while it is missing.
func (s *dataPlane) policyErr() error {
	if s.hasPolicy.Load() {
		return nil
	}
	if err := s.node.AwaitsRestore(); err != nil {
		return err
	}
	missing := s.node.Unannounced()
	if len(missing) == 0 || s.node.ClusterVersion() >= seedsSince {
		return fault.New(fault.Unavailable, "cannot serve MCP yet: this node has not loaded the cluster's access rules, limits and firewall").
			WithHint("try again, or use another node").After(time.Second)
	}
	// The step is in the message, because health checks and status do not show hints.
	return fault.New(fault.Unavailable, "cannot serve MCP yet: the new cluster stores its access rules, limits and firewall when every member has joined; start %s, or run: mcpraft cluster remove %s",
		strings.Join(missing, " and "), missing[0]).After(time.Second)
}

// mcpRejection returns the reason why this node accepts no MCP messages now, or nil.
func (s *dataPlane) mcpRejection() error {
	if err := s.policyErr(); err != nil {
		return err
	}
	if err := s.startingErr(); err != nil {
		return err
	}
	return s.audit.Refuses()
}

// startingErr returns an error while the MCP ports can serve only health probes. Without the cluster's
// latest keys, valid session IDs, task IDs and cookies would be rejected as forged, and revoked ones
// accepted. The error omits why the keys are missing, because the caller is not authenticated yet.
func (s *dataPlane) startingErr() error {
	if err := s.earlyErr(); err != nil || s.auth.Keys().Loaded() {
		return err
	}
	if err := s.policyErr(); err != nil { // a new cluster lacks both, and this error names the missing members
		return err
	}
	return fault.New(fault.Unavailable, "cannot serve MCP yet: this node has not loaded the cluster's latest keys").
		WithHint("try again, or use another node; with the bootstrap token in MCPRAFT_TOKEN, the status command shows the cause").After(time.Second)
}

// earlyErr returns an error while a port that has opened early, to report the wait for a restore, cannot
// serve. That includes the time after the restore, until the node has loaded the policy and the catalog.
func (s *dataPlane) earlyErr() error {
	if !s.servesEarly.Load() {
		return nil
	}
	if err := s.policyErr(); err != nil || s.hasLoaded.Load() {
		return err
	}
	return fault.New(fault.Unavailable, "cannot serve MCP yet: this node has not loaded the catalog").
		WithHint("try again, or use another node").After(time.Second)
}

// loadPolicy tries to load the policy until it succeeds or ctx is done. Afterward each part follows
// the changes of the replica independently.
func (s *dataPlane) loadPolicy(ctx context.Context) error {
	for mode := raftnode.Any; s.policyErr() != nil; {
		ok, err := s.hasSeeds(ctx, mode)
		if err == nil && !ok {
			// The replica is new and replays the log. It must catch up with the leader, or it
			// would enforce the seeds after an administrator has made them stricter.
			mode = raftnode.Linearizable
		}
		if ok && s.readPolicy(ctx) == nil {
			s.hasPolicy.Store(true)
			close(s.policyLoaded)
			break
		}
		select {
		case <-time.After(policyRetry):
		case <-ctx.Done():
			return nil
		}
	}
	<-ctx.Done()
	return nil
}

// hasSeeds reports whether the replica has the initial values of all settings.
func (s *dataPlane) hasSeeds(ctx context.Context, mode raftnode.ReadMode) (bool, error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return false, err
	}
	defer view.Close()
	if s.c.Seed == nil {
		return true, nil
	}
	return seeded(view)
}

// readPolicy makes each part of the policy at least as new as the replica was before the call.
func (s *dataPlane) readPolicy(ctx context.Context) error {
	_, err := s.access.Current(ctx)
	return errors.Join(err, s.limits.Load(ctx), s.firewall.Enforce(ctx), s.audit.Settled(ctx), s.audit.Load(ctx))
}

// readConfiguration is like readPolicy, but includes the catalog. The records of upstreams need no
// reload, because their cache is invalidated when a change is applied.
func (s *dataPlane) readConfiguration(ctx context.Context) error {
	_, err := s.catalog.Current(ctx)
	return errors.Join(err, s.readPolicy(ctx))
}
