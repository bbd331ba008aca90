package adminapi

import (
	"cmp"
	"strings"
)

// addMemberProblems adds the entries that follow from the states of s.Members. here is the status of the
// responding node, and has the same members.
func (s *ClusterStatus) addMemberProblems(here *Status) {
	add := func(node, name, text, next string) {
		s.Attention = append(s.Attention, Problem{Level: ProblemFail, Kind: ProblemCluster, Node: node, Name: name, Text: text, NextStep: next})
	}
	switch {
	case len(s.Members) == 0: // not in a cluster; the failed check explains what the node is waiting for
		add("", "", cmp.Or(failedCheck(here), "this node does not know any cluster members"), "")
	case s.Leader == "":
		add("", "no_leader", "no leader: changes are rejected until a majority of the voters is available", s.electionStep())
	}
	for i, m := range s.Members {
		readLog, reason := "To read the node's log, run: mcpraft logs "+m.Node, cmp.Or(m.Detail, "no reason given")
		switch m.State {
		case MemberReplaced:
			add(m.Node, "", m.Detail, "")
		case MemberDataLost:
			add(m.Node, "data_lost", m.Node+" has lost its data: "+reason, "The node joins again when the cluster has a leader. If it does not, run mcpraft status at that node.")
		case MemberUnreachable:
			start := "Start the node, or restore its network. On its machine, run: mcpraft doctor --config FILE"
			add(m.Node, "unreachable", m.Node+" is unreachable: "+reason, cmp.Or(here.Members[i].Hint, start))
		case MemberNotReady:
			add(m.Node, "not_ready", m.Node+" is not ready: "+reason, readLog)
		}
		for _, alarm := range m.Alarms {
			name, _, _ := strings.Cut(alarm, ":")
			add(m.Node, name, m.Node+": "+alarm, readLog)
		}
	}
}

// electionStep returns the next step for a cluster without a leader.
func (s *ClusterStatus) electionStep() string {
	voters, in := 0, make(map[string]int)
	for _, m := range s.Members {
		if m.Voter {
			voters++
			in[m.State]++
		}
	}
	switch {
	case voters-in[MemberDataLost]-in[MemberReplaced] <= voters/2:
		return "Too few voters have their data to elect a leader. Put their disks back, or recover from quorum loss (docs/operations/cluster.md). " +
			"For the plan, stop the surviving nodes and run: mcpraft offline force-new-cluster --config FILE --dry-run"
	case in[MemberUnreachable] > 0:
		return "Start the voters that are unreachable. On their machines, run: mcpraft doctor --config FILE"
	}
	return "Enough voters respond, so check their disks and the network between them. To read this node's log, run: mcpraft logs " + s.Answered
}
