package server

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A Seed holds the initial settings of a cluster that this node bootstraps.
type Seed struct {
	Sessions record.SessionSettings
	Access   record.AccessSettings
	Audit    record.AuditSettings
	Limits   []record.Limit
	Firewall record.Firewall
}

// Validate reports all errors in s.
func (s *Seed) Validate() error {
	all := []error{s.Sessions.Validate(), s.Access.Validate(), s.Audit.Validate(), s.Firewall.Validate()}
	for i := range s.Limits {
		all = append(all, s.Limits[i].Validate())
	}
	return errors.Join(all...)
}

// seeds returns the initial values in the order in which they are applied. Markers record progress,
// and a cluster receives only the seeds after the last marker that it has. A seed that a release
// adds at the front therefore applies only to new clusters, and a seed added at the end also
// applies to existing clusters.
func (s *Seed) seeds() []seed {
	var list []seed
	for _, l := range s.Limits {
		list = append(list, seed{"seed/limit/" + l.Name, func(now *fsm.View) (fsm.Command, error) {
			if _, err := now.Limit(0, l.Name); fault.Of(err) != fault.NotFound {
				return nil, err
			}
			return &fsm.PutLimit{Limit: l}, nil
		}})
	}
	return append(list, []seed{
		{"seed/firewall", func(now *fsm.View) (fsm.Command, error) {
			f, err := now.Firewall(0)
			if err != nil || f.Revision != 0 || !s.Firewall.Deny && len(s.Firewall.Rules) == 0 {
				return nil, err
			}
			return &fsm.PutFirewall{Firewall: s.Firewall}, nil
		}},
		{"seed/audit", func(now *fsm.View) (fsm.Command, error) {
			settings, err := now.AuditSettings(0)
			if err != nil || settings.Revision != 0 {
				return nil, err
			}
			return &fsm.PutAuditSettings{Settings: s.Audit}, nil
		}},
		{"seed/access", func(now *fsm.View) (fsm.Command, error) {
			all, err := now.Access(0)
			if err != nil || all.Settings == s.Access {
				return nil, err
			}
			return &fsm.ChangeAccess{IfRevision: all.Revision, Settings: &s.Access}, nil
		}},
		{lastMark, func(*fsm.View) (fsm.Command, error) {
			return &fsm.PutSessionSettings{Settings: s.Sessions}, nil
		}},
	}...)
}

// lastMark is the marker of the last seed, which every release has applied.
const lastMark = "seed/settings"

// seeded reports whether the cluster has received all its seeds.
func seeded(now *fsm.View) (bool, error) {
	_, err := now.Claim(lastMark)
	if fault.Of(err) == fault.NotFound {
		return false, nil
	}
	return err == nil, err
}

type seed struct {
	mark    string                               // name of the lock that marks the seed as applied
	command func(*fsm.View) (fsm.Command, error) // returns nil if no change is needed
}

// A seeder is the leader task that seeds a new cluster. It runs in any term in which markers are
// missing. Each seed is applied before its marker, so a leader failure between the two repeats the
// seed and never skips it.
type seeder struct {
	node    raftnode.Replica
	actor   record.Principal
	name    string
	process record.ID
	seeds   []seed
}

func (s *seeder) run(ctx context.Context, term raftnode.Term) error {
	left, err := s.pending(ctx)
	if err != nil {
		return err
	}
	for _, one := range left {
		if err := s.apply(ctx, term, one); err != nil {
			return err
		}
	}
	return nil
}

// pending returns the seeds that the cluster has not received yet.
func (s *seeder) pending(ctx context.Context) ([]seed, error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for i := len(s.seeds); i > 0; i-- {
		if _, err := view.Claim(s.seeds[i-1].mark); fault.Of(err) != fault.NotFound {
			return s.seeds[i:], err
		}
	}
	return s.seeds, nil
}

// apply applies a seed and then its marker. It waits for the cluster version that the seed needs,
// which a new cluster reaches shortly after bootstrap.
func (s *seeder) apply(ctx context.Context, term raftnode.Term, one seed) error {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	command, err := one.command(view)
	view.Close()
	if err == nil && command != nil {
		err = s.propose(ctx, term, command)
	}
	if err != nil {
		return err
	}
	return s.propose(ctx, term, &fsm.AcquireClaim{Claim: record.Claim{Name: one.mark, Node: s.name, Process: s.process}})
}

func (s *seeder) propose(ctx context.Context, term raftnode.Term, command fsm.Command) error {
	_, err := s.node.Propose(ctx, raftnode.Request{Actor: s.actor, Term: uint64(term), Command: command})
	return err
}
