package objects

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// Begin starts an empty draft on p.Base. The caller must close p.View.
func (p *Planner) Begin() {
	p.Draft = fsm.NewDraft(p.Base, p.Call.Caller.Principal, record.LogTimeAt(p.Call.Now()))
	p.View = p.Draft.View()
	p.State = p.Call.WithReplica(draftReplica{p})
	p.Declared = make(DocumentSet)
	p.Resolvers = make(map[bool]*lookup.Resolver)
	p.Used = make(map[string]*access.Act)
	p.Result = adminapi.Plan{Owner: p.Spec.Owner, Changes: []adminapi.PlannedChange{}}
}

// draftReplica is the raftnode.Replica of a plan.
type draftReplica struct{ plan *Planner }

func (r draftReplica) Read(_ context.Context, o raftnode.ReadOptions) (*fsm.View, raftnode.ReadInfo, error) {
	return r.plan.Draft.View(), raftnode.ReadInfo{Mode: o.Mode}, nil
}

func (r draftReplica) Propose(_ context.Context, request raftnode.Request) (raftnode.Receipt, error) {
	outcome, err := r.plan.Draft.Apply(request.Command, request.Origin.Action)
	err = cmp.Or(err, outcome.Err())
	if err == nil && request.Origin.Forced {
		changed, _ := fsm.ObjectsOf(request.Command)
		r.plan.Drift = append(r.plan.Drift, changed...)
	}
	return raftnode.Receipt{Outcome: outcome}, err
}
