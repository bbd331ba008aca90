package policy

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A balancing describes the replicas of the upstream.
type balancing struct {
	others  []string // paths below the first URL
	weights []uint32
}

var balancings = table[balancing]{
	{6, "none", balancing{}},
	{3, "three replicas", balancing{others: []string{"/b", "/c"}}},
	{1, "canary and drained replica", balancing{[]string{"/b", "/c"}, []uint32{0, 70, 30}}},
}

// addReplicas serves the other replicas and adds them to spec. They share no state, and are lenient, so a
// round that reaches the wrong replica starts the tool again.
func (s *scenario) addReplicas(spec *adminapi.UpstreamSpec, path string) {
	for _, other := range s.balancing.others {
		(&upstream{scenario: s, lenient: true}).serveAt(path + other)
		spec.FallbackURLs = append(spec.FallbackURLs, origin+path+other)
		spec.Balance, spec.Weights = record.BalanceURLs, slices.Clone(s.balancing.weights)
	}
}
