// Package seed stores the initial settings of a new cluster, each of them once. Run a [Seeder] as a
// leader task.
package seed

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A Seed is one initial setting.
type Seed struct {
	Mark    string                               // name of the lock that marks the seed as applied
	Command func(*fsm.View) (fsm.Command, error) // returns nil if no change is needed
}

// A Seeder is the leader task that seeds a new cluster. It runs in any term in which markers are
// missing. Each seed is applied before its marker, so a leader failure between the two repeats the
// seed and never skips it.
type Seeder struct {
	Node    raftnode.Replica
	Actor   record.Principal
	Name    string
	Process record.ID
	Seeds   []Seed
}

// Run applies the seeds that the cluster has not received yet.
func (s *Seeder) Run(ctx context.Context, term raftnode.Term) error {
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
func (s *Seeder) pending(ctx context.Context) ([]Seed, error) {
	view, _, err := s.Node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for i := len(s.Seeds); i > 0; i-- {
		if _, err := view.Claim(s.Seeds[i-1].Mark); fault.Of(err) != fault.NotFound {
			return s.Seeds[i:], err
		}
	}
	return s.Seeds, nil
}

// apply applies a seed and then its marker. It waits for the cluster version that the seed needs,
// which a new cluster reaches shortly after bootstrap.
func (s *Seeder) apply(ctx context.Context, term raftnode.Term, one Seed) error {
	view, _, err := s.Node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	command, err := one.Command(view)
	view.Close()
	if err == nil && command != nil {
		err = s.propose(ctx, term, command)
	}
	if err != nil {
		return err
	}
	return s.propose(ctx, term, &fsm.AcquireClaim{Claim: record.Claim{Name: one.Mark, Node: s.Name, Process: s.Process}})
}

func (s *Seeder) propose(ctx context.Context, term raftnode.Term, command fsm.Command) error {
	_, err := s.Node.Propose(ctx, raftnode.Request{Actor: s.Actor, Term: uint64(term), Command: command})
	return err
}
