package server

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/port"
)

// policyRetry is the pause between two attempts to load the policy.
const policyRetry = 50 * time.Millisecond

// A starting node holds the connections to its MCP ports for at most these times.
const (
	maxReplicaWait = 30 * time.Second // until it has read the rules of its replica, which can be large
	maxClusterWait = 5 * time.Second  // until it also has the seeds and the keys, which need a leader or a KMS
)

// serveMCP runs one instance of a client port's server. Clients and health probes wait while the node
// loads its rules, because a load balancer does not repeat a rejected call at another node. If the wait is
// too long, the port opens early, and startingErr rejects everything except the probes.
func (s *dataPlane) serveMCP(ctx context.Context, p *port.Port) error {
	retry := wait.Backoff{Min: policyRetry, Max: readinessInterval} // the first clock comparison is quick; a KMS can be down
	for s.holdsClients() {
		step, cancel := context.WithTimeout(ctx, readinessInterval)
		if s.awaitRules(step) == nil {
			cancel()
			break
		}
		_ = wait.Sleep(step, retry.Next())
		if cancel(); ctx.Err() != nil {
			return nil
		}
	}
	return p.Serve(ctx)
}

// holdsClients reports whether clients should still wait for the rules. A port that restarts does not
// wait again.
func (s *dataPlane) holdsClients() bool {
	limit := maxReplicaWait
	if _, loaded := s.gate.TryEnter(); loaded {
		limit = maxClusterWait
	}
	return time.Since(s.firstServed()) < limit && s.operatorErr() == nil
}

// awaitRules blocks until every set of rules has been loaded once, or ctx is done. The clock must also be right.
func (s *dataPlane) awaitRules(ctx context.Context) error {
	if err := cmp.Or(s.rules.LoadExternal(ctx), s.node.CheckClock()); err != nil {
		return err
	}
	select {
	case <-s.policyLoaded:
		return nil
	case <-ctx.Done():
		return errors.Join(s.policyErr(), ctx.Err())
	}
}

// mcpRejection returns the reason why this node accepts no MCP messages now, or nil.
func (s *dataPlane) mcpRejection() error {
	if err := s.startingErr(); err != nil {
		return err
	}
	return s.audit.Refuses()
}

// startingErr returns an error while the MCP ports can serve only health probes.
func (s *dataPlane) startingErr() error {
	if err := s.policyErr(); err != nil { // first, because a new cluster also lacks keys, and this error names its missing members
		return err
	}
	return cmp.Or(s.rules.Unusable(), s.node.CheckClock())
}

// policyErr returns an error until this node enforces the cluster's policy, which is every set of rules
// that needs only the replica. Until then the node is not ready and rejects every MCP message, because
// most sets allow everything while they are missing, and a client would keep an empty tool list.
func (s *dataPlane) policyErr() error {
	if s.hasPolicy.Load() {
		return nil
	}
	if err := s.operatorErr(); err != nil {
		return err
	}
	return fault.New(fault.Unavailable, "cannot serve MCP yet: this node has not loaded the cluster's access rules, limits and firewall").
		WithHint("try again, or use another node").After(time.Second)
}

// operatorErr returns an error while the policy waits for a restore, or for an operator to let the
// cluster version rise. Either can take hours, and the error states what to do.
func (s *dataPlane) operatorErr() error {
	if err := s.node.AwaitsRestore(); err != nil {
		return err
	}
	if err := s.node.VersionErr(); err != nil && !errors.Is(err, raftnode.ErrVersionRising) {
		return fault.New(fault.Unavailable, "cannot serve MCP yet: %v", err).After(time.Second)
	}
	return nil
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
		if ok && s.node.VersionErr() == nil && s.rules.Load(ctx) == nil {
			s.hasPolicy.Store(true)
			close(s.policyLoaded)
			break
		}
		if wait.Sleep(ctx, policyRetry) != nil {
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
