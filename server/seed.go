package server

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A Seed is what a cluster begins with that this node forms.
type Seed struct {
	Sessions record.SessionSettings
	Access   record.AccessSettings
	Audit    record.AuditSettings
	Limits   []record.Limit
	Firewall record.Firewall
}

// Validate reports every mistake in s.
func (s *Seed) Validate() error {
	all := []error{s.Sessions.Validate(), s.Access.Validate(), s.Audit.Validate(), s.Firewall.Validate()}
	for i := range s.Limits {
		all = append(all, s.Limits[i].Validate())
	}
	return errors.Join(all...)
}

// seeds are the first values that the cluster gets. Which it has, marks say. Those behind the last
// one that it has are for it: a seed that a release puts in front is for the clusters that it
// forms, one that it puts at the end also for those that it finds.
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

// lastMark is that of the last seed, which every release has sown.
const lastMark = "seed/settings"

// seeded reports whether a cluster has all the seeds that it is to get.
func seeded(now *fsm.View) (bool, error) {
	_, err := now.Claim(lastMark)
	if fault.Of(err) == fault.NotFound {
		return false, nil
	}
	return err == nil, err
}

type seed struct {
	mark    string                               // the claim that says that the cluster has it
	command func(*fsm.View) (fsm.Command, error) // nil: it is as it should be
}

// A sower gives a new cluster its seeds: the duty of the leader of the first term that does not
// find all marks. Each goes before its mark: a leader that dies in between leaves a seed that is
// sown again, never a cluster without one.
type sower struct {
	node    raftnode.Replica
	actor   record.Principal
	name    string
	process record.ID
	seeds   []seed
}

func (s *sower) run(ctx context.Context, term raftnode.Term) error {
	left, err := s.left(ctx)
	if err != nil {
		return err
	}
	for _, one := range left {
		if err := s.sow(ctx, term, one); err != nil {
			return err
		}
	}
	return nil
}

// left are the seeds that the cluster is still to get.
func (s *sower) left(ctx context.Context) ([]seed, error) {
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

// sow waits for the cluster version that the seed needs: a new cluster gets it a moment after it
// was formed.
func (s *sower) sow(ctx context.Context, term raftnode.Term, one seed) error {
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

func (s *sower) propose(ctx context.Context, term raftnode.Term, command fsm.Command) error {
	_, err := s.node.Propose(ctx, raftnode.Request{Actor: s.actor, Term: uint64(term), Command: command})
	return err
}
