package administration

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

const (
	defaultSequences = 100
	shortSequences   = 24 // with -short
	stepsPerSequence = 10
)

// Virtual time advances fastest on one thread, so two processes each run half of the seeds.
func TestEvenSequences(t *testing.T) { testSequences(t, 0) }
func TestOddSequences(t *testing.T)  { testSequences(t, 1) }

func testSequences(t *testing.T, parity int) {
	clustertest.Run(t, func(t *testing.T) {
		runtime.GOMAXPROCS(1)
		debug.SetGCPercent(400)
		first, count := seedRange(t)
		counts, failures := make(map[string]int), make(map[string][]int)
		for seed := first + (first+parity)%2; seed < first+count; seed += 2 {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				s := newSequence(t, rand.New(rand.NewPCG(uint64(seed), 0)), counts)
				s.run()
				if s.violation != "" && (failures[s.violation] == nil || testing.Verbose()) || count == 1 {
					t.Logf("to reproduce: ADMIN_SEED=%d go test -v ./test/administration\n%s", seed, strings.Join(s.history, "\n"))
				}
				if s.violation != "" {
					failures[s.violation] = append(failures[s.violation], seed)
					t.Error(s.violation)
				}
			})
		}
		for _, violation := range slices.Sorted(maps.Keys(failures)) {
			seeds := failures[violation]
			t.Logf("%d failed: %s; seeds %v", len(seeds), violation, seeds[:min(len(seeds), 12)])
		}
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%6d %s", counts[name], name)
		}
	})
}

func seedRange(t *testing.T) (first, count int) {
	seed, sequences := os.Getenv("ADMIN_SEED"), os.Getenv("ADMIN_SEQUENCES")
	if seed != "" {
		sequences = cmp.Or(sequences, "1")
	}
	if testing.Short() {
		sequences = cmp.Or(sequences, strconv.Itoa(shortSequences))
	}
	first, errSeed := strconv.Atoi(cmp.Or(seed, "0"))
	count, errCount := strconv.Atoi(cmp.Or(sequences, strconv.Itoa(defaultSequences)))
	if err := cmp.Or(errSeed, errCount); err != nil {
		t.Fatal(err)
	}
	return first, count
}

// run performs the steps of a sequence. Half of the sequences restore an earlier point.
func (s *sequence) run() {
	steps := []func(){s.applyChange, s.applyChange, s.applyChange, s.command, s.command, s.command, s.offboard, s.applyRules, s.expire, s.delegate, s.renameTool, s.identity, s.personalToken, s.provision, s.provision, s.provision}
	mark, restore := -1, -1
	if s.random.IntN(2) == 0 {
		mark = s.random.IntN(4)
		restore = mark + 1 + s.random.IntN(stepsPerSequence-mark-2)
	}
	for i := 0; i < stepsPerSequence && s.violation == ""; i++ {
		if i == mark {
			s.markPoint()
		}
		pick(s, steps)()
		if i == restore {
			s.checkOffboarded()
			s.restore()
		}
		s.checkDeactivated()
		s.checkOffboarded()
	}
	if s.violation == "" && s.random.IntN(4) == 0 {
		s.confirmPeople(restore < 0)
	}
}

func pick[T any](s *sequence, list []T) T { return list[s.random.IntN(len(list))] }
