package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/internal/observability/problems"
)

const (
	outcomesBatch = 32 // upstreams in one response of a node

	// outcomesTimeout applies to each of the two rounds of collectOutcomes, so that a hung node does not
	// use up the time of the others.
	outcomesTimeout = clusterStatusTimeout
)

// collectOutcomes returns the outcomes of all nodes at the upstreams that have recently failed on any node.
// unknown has an entry for each node that has not reported.
func (a *API) collectOutcomes(ctx context.Context, nodes []string) (all problems.Report, unknown []adminapi.Problem) {
	all = make(problems.Report)
	if a.c.Outcomes == nil {
		return all, nil
	}
	round := func(batches [][]string) {
		ctx, cancel := context.WithTimeout(ctx, outcomesTimeout)
		defer cancel()
		responses := queryNodes(ctx, nodes, func(ctx context.Context, node string) (problems.Report, error) {
			report := make(problems.Report)
			for _, aliases := range batches {
				part, err := a.c.Outcomes(ctx, node, aliases)
				if err != nil {
					return nil, err
				}
				maps.Copy(report, part)
			}
			return report, nil
		})
		nodes = nil
		for _, r := range responses {
			if r.err != nil {
				unknown = append(unknown, problems.Unknown(r.node, fault.Of(r.err) == fault.Unsupported))
				continue
			}
			nodes = append(nodes, r.node)
			for alias, outcomes := range r.value {
				for i := range outcomes {
					outcomes[i].Node = r.node
				}
				all[alias] = append(all[alias], outcomes...)
			}
		}
	}
	if round([][]string{nil}); len(all) > 0 {
		round(slices.Collect(slices.Chunk(slices.Sorted(maps.Keys(all)), outcomesBatch)))
	}
	return all, unknown
}
