package administration

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcprafttest"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A point is what the oracle observed when it labeled the log.
type point struct {
	allowed    map[probe]bool
	offboarded map[string][]secret
	leavers    []string // whom SCIM had ever deactivated
}

func (s *sequence) markPoint() {
	s.cluster.AwaitBackup()
	s.point = &point{s.probeAll(), maps.Clone(s.offboarded), s.leavers()}
	s.must(s.cluster.Token, "pitr", "label", "point")
}

// restore returns to the point with the default flags. Half of the time, it then undoes each preserved change.
func (s *sequence) restore() {
	latest, undo := s.probeAll(), s.random.IntN(2) != 0
	plan := s.cluster.RestoreWithPlan("point", true)
	http.DefaultClient.CloseIdleConnections()
	s.logf("restore\n%+v", *plan)
	s.counts["restores"]++
	// A rewound change of an upstream or a credential must be harmless, so it excuses nothing.
	undone := slices.Concat(slices.DeleteFunc(slices.Clone(plan.Rewound), func(line string) bool {
		return strings.HasPrefix(line, "credential ") || strings.HasPrefix(line, "upstream ") && !strings.Contains(line, " has new operations")
	}), plan.Unresolved)
	for user, created := range s.point.offboarded {
		s.offboarded[user] = append(s.offboarded[user], created...)
	}
	s.settle()
	for p := range s.probeAll() {
		switch {
		case !s.point.allowed[p] && s.hasReturned(p): // a restore carries reactivations forward
			s.counts["access after a reactivation that a restore retains"]++
		case !s.point.allowed[p]:
			s.violate("a restore gave access that the restored state denies", "%+v", p)
		case latest[p]:
		case slices.ContainsFunc(undone, p.dependsOn):
			s.counts["returned access that the plan names"]++
		default:
			s.violate("a restore gave access that the latest state denies, and the plan does not name it", "%+v", p)
		}
	}
	if undo {
		s.undoPreserved(plan)
	}
}

// undoPreserved runs the printed commands, which must return no more than the access of the restored point.
func (s *sequence) undoPreserved(plan *mcprafttest.RecoveryReport) {
	for _, r := range plan.Revocations {
		if r.Undo == "" {
			s.counts["revocations without a command"]++
			continue
		}
		s.runPrinted(r.Undo)
	}
	maps.DeleteFunc(s.offboarded, func(user string, _ []secret) bool { _, was := s.point.offboarded[user]; return !was })
	s.settle()
	for p := range s.probeAll() {
		if !s.point.allowed[p] && !s.hasReturned(p) {
			s.violate("undoing a preserved change gave access that the restored state denies", "%+v", p)
		}
	}
}

// dependsOn reports whether a line of a plan names a change that can have made p fail without a rule
// that denies it.
func (p probe) dependsOn(line string) bool {
	return p.name != "" && slices.ContainsFunc([]string{
		"upstream " + p.server + " ", "review of upstream " + p.server + " ", "credential key ", "virtual " + p.via + " ",
		"upstream billing has ", // an operation can take a name at the virtual server
	}, func(prefix string) bool { return strings.HasPrefix(line, prefix) })
}

// runPrinted runs a line of a plan as a shell would.
func (s *sequence) runPrinted(line string) {
	for input, args := range clustertest.PrintedCommands(line) {
		s.counts["printed commands"]++
		if _, code := s.cli(s.cluster.Token, input, args...); code != 0 {
			s.violate("a printed command failed: "+strings.Join(args[:2], " "), "%s", line)
		}
	}
}
