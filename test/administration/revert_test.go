package administration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// TestAChangeAndItsRevertLeaveAnEqualExport has its own sequences, because files own almost every object of
// the others.
func TestAChangeAndItsRevertLeaveAnEqualExport(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		runtime.GOMAXPROCS(1)
		first, count := seedRange(t)
		counts := make(map[string]int)
		for seed := first; seed < first+max(count/10, 1); seed++ {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				s := newSequence(t, rand.New(rand.NewPCG(uint64(seed), 0)), counts)
				s.disown()
				for i := 0; i < 2*stepsPerSequence && s.violation == ""; i++ {
					s.changeAndRevert()
					s.checkOffboarded()
				}
				if s.violation != "" {
					t.Errorf("to reproduce: ADMIN_SEED=%d go test -v ./test/administration -run Revert\n%s", seed, strings.Join(s.history, "\n"))
				}
			})
		}
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%6d %s", counts[name], name)
		}
	})
}

// disown prunes the objects that need no secret, and reverts that, so that commands can change them.
func (s *sequence) disown() {
	before := s.export()
	maps.DeleteFunc(s.files, func(id string, _ spec) bool {
		return !slices.Contains([]string{"credential key", "upstream billing", "token ci"}, id)
	})
	s.must(s.cluster.Token, "apply", "--owner", "files", "--prune", "-f", s.write(s.files))
	s.mustRevertLatest()
	s.checkExport(before)
	s.settle()
}

// pruneDocument applies a random variant of a new object, and prunes it. It returns the export in between.
func (s *sequence) pruneDocument() (before string) {
	optional := parseFiles(optionalFiles)
	optional["upstream second"], optional["virtual other"] = parseFiles(platformFiles)["upstream wiki"], parseFiles(platformFiles)["virtual desk"]
	id, next := pick(s, slices.Sorted(maps.Keys(optional))), s.files.clone()
	next[id] = optional[id]
	next[id].set(pick(s, s.changesOf(strings.Fields(id)[0])))
	flags := []string{"apply", "--owner", "files", "--prune", "--adopt", "-f"}
	s.cli(s.cluster.Token, "", append(flags, s.write(next))...)
	before = s.export()
	s.cli(s.cluster.Token, "", append(flags, s.write(s.files))...)
	return before
}

func (s *sequence) changeAndRevert() {
	before, previous := s.export(), s.latestChange()
	switch s.random.IntN(12) {
	case 0:
		s.offboard()
	case 1, 2, 3, 4:
		before = s.pruneDocument()
	default:
		s.command()
	}
	after, event := s.export(), s.latestChange()
	if after == before || event.ID == previous.ID {
		return
	}
	if !s.revert(event.ID) {
		reasons := []string{"belongs to the files", "never restored", "offboarding", "lacks the operations"}
		if said := s.history[len(s.history)-1]; !slices.ContainsFunc(reasons, func(reason string) bool { return strings.Contains(said, reason) }) {
			s.violate("a revert was rejected without a documented reason", "%s", event.ID)
		}
		s.counts["rejected reverts of "+event.Action]++
		s.checkExport(after)
		return
	}
	s.counts["reverts of "+event.Action]++
	s.checkExport(before)
	if event.Action != "tokens.create" && s.random.IntN(2) == 0 {
		s.mustRevertLatest()
		s.checkExport(after)
	}
	s.settle()
}

func (s *sequence) revert(id string) bool {
	_, code := s.cli(s.cluster.Token, "", "audit", "revert", id)
	return code == 0
}

func (s *sequence) mustRevertLatest() {
	if !s.revert(s.latestChange().ID) {
		s.t.Fatal(strings.Join(s.history, "\n"))
	}
}

func (s *sequence) export() string { return s.must(s.cluster.Token, "export") }

func (s *sequence) checkExport(want string) {
	if got := s.export(); got != want {
		s.violate("a revert left another export", "got\n%s\nwant\n%s", got, want)
	}
}

func (s *sequence) latestChange() adminapi.AuditRow {
	var page adminapi.AuditPage
	s.decode(s.must(s.cluster.Token, "audit", "ls", "--changes", "--limit", "1", "-o", "json"), &page)
	return page.Items[0]
}
