package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestRemovalKeepsAMajorityOfServingVoters(t *testing.T) {
	up := func(node string) adminapi.Member {
		return adminapi.Member{Node: node, Voter: true, Reachable: true, Serving: true}
	}
	down := func(node string) adminapi.Member { return adminapi.Member{Node: node, Voter: true} }
	wrong := func(node string) adminapi.Member { return adminapi.Member{Node: node, Voter: true, Reachable: true} }
	replica := func(node string) adminapi.Member {
		return adminapi.Member{Node: node, Reachable: true, Serving: true}
	}
	for _, test := range []struct {
		name    string
		members []adminapi.Member
		node    string
		want    fault.Kind
	}{
		{"of three", []adminapi.Member{up("a"), up("b"), up("c")}, "a", 0},
		{"a dead one of three", []adminapi.Member{up("a"), up("b"), down("c")}, "c", 0},
		{"a live one of two live and a dead", []adminapi.Member{up("a"), up("b"), down("c")}, "a", fault.Conflict},
		{"a live one beside one that answers and does not serve", []adminapi.Member{up("a"), up("b"), wrong("c")}, "a", fault.Conflict},
		{"the only one", []adminapi.Member{up("a"), replica("r")}, "a", fault.Conflict},
		{"a replica", []adminapi.Member{up("a"), down("b"), replica("r")}, "r", 0},
		{"a node with a new disk", []adminapi.Member{up("a"), up("b"), down("c"), replica("c")}, "c", 0},
		{"a live one beside a node with a new disk", []adminapi.Member{up("a"), up("b"), replica("c"), down("c")}, "a", fault.Conflict},
		{"a stranger", []adminapi.Member{up("a")}, "x", fault.NotFound},
	} {
		if got := fault.Of(quorumWithout(test.members, test.node)); got != test.want {
			t.Errorf("removing %s: %v, want %v", test.name, got, test.want)
		}
	}
}
