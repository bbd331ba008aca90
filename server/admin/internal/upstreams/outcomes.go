package upstreams

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/problems"
)

const (
	outcomesBatch = 32 // upstreams in one response of a node

	// outcomesTimeout applies to each of the two rounds of collectOutcomes, so that a hung node does not
	// use up the time of the others.
	outcomesTimeout = operation.StatusTimeout
)

// IssuerProblems returns the problems that the sign-ins and the tokens at the given nodes show.
func (h *Handlers) IssuerProblems(ctx context.Context, nodes []string) []adminapi.Problem {
	outcomes, _ := h.collectOutcomes(ctx, nodes, true) // the list of upstreams reports the silent nodes
	return problems.OfIssuers(outcomes)
}

// collectOutcomes returns the outcomes of all nodes at the upstreams, or else the issuers, that have recently failed
// on any node. unknown has an entry for each node that has not reported.
func (h *Handlers) collectOutcomes(ctx context.Context, nodes []string, issuers bool) (all problems.Report, unknown []adminapi.Problem) {
	all = make(problems.Report)
	round := func(batches [][]string) {
		ctx, cancel := context.WithTimeout(ctx, outcomesTimeout)
		defer cancel()
		responses := operation.QueryNodes(ctx, nodes, func(ctx context.Context, node string) (problems.Report, error) {
			report := make(problems.Report)
			for _, aliases := range batches {
				part, err := h.Nodes.Outcomes(ctx, node, aliases)
				if err != nil {
					return nil, err
				}
				maps.Copy(report, part)
			}
			return report, nil
		})
		nodes = nil
		for _, r := range responses {
			if r.Err != nil {
				unknown = append(unknown, problems.Unknown(r.Node))
				continue
			}
			nodes = append(nodes, r.Node)
			for alias, outcomes := range r.Value {
				for i := range outcomes {
					outcomes[i].Node = r.Node
				}
				all[alias] = append(all[alias], outcomes...)
			}
		}
	}
	round([][]string{nil})
	maps.DeleteFunc(all, func(key string, _ []problems.Outcome) bool {
		return strings.HasPrefix(key, problems.IssuerPrefix) != issuers
	})
	if len(all) > 0 {
		round(slices.Collect(slices.Chunk(slices.Sorted(maps.Keys(all)), outcomesBatch)))
	}
	return all, unknown
}
