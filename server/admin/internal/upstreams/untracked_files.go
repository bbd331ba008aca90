package upstreams

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// AddUntrackedFiles adds a warning for each stdio upstream in status that has no files setting.
func AddUntrackedFiles(ctx context.Context, c *operation.Call, status *adminapi.ClusterStatus) error {
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	for _, alias := range status.Upstreams {
		u, err := operation.Optional(view.Upstream(0, alias))
		if err != nil {
			return err
		}
		if !u.HasUntrackedFiles() {
			continue
		}
		owned, err := view.Ownership(0, record.ObjectID{Kind: record.KindUpstream, Name: alias})
		if err != nil {
			return err
		}
		status.Attention = append(status.Attention, untrackedProblem(&u, owned.Owner))
	}
	return nil
}

func untrackedProblem(u *record.Upstream, owner string) adminapi.Problem {
	p := adminapi.UpstreamProblem(u.Alias, "has untracked files", "it can start on a node that lacks them")
	p.Level = adminapi.ProblemWarn
	p.Kind = adminapi.ProblemUpstreamFiles
	p.NextStep = "If it has no data, use --home private instead. To keep its home, and bind it to the node with its files, run: " + stayCommand(u)
	if owner != "" {
		p.NextStep = fmt.Sprintf("Make the same change in the files of owner %s. %s --force", owner, p.NextStep)
	}
	return p
}

// stayCommand returns the command after which u keeps the files in the node's home.
func stayCommand(u *record.Upstream) string {
	command := "mcpraft upstreams set " + u.Alias + " --home node"
	if u.MovesOnFailure() {
		command += " --recovery restart"
	}
	return command
}
