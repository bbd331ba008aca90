package policy

import (
	"fmt"
	"maps"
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
	defaultHistories = 1400
	shortHistories   = 240 // with -short
	plansPerCluster  = 48  // even, and low enough for the limit of 200 guardrails
)

// rareSeeds start pairs with combinations that the default range lacks.
var rareSeeds = []int{
	1416,  // a restore preserves a webhook
	1684,  // a repeat sends the input for a canceled call
	1738,  // a proxy hides a crash during a call
	1844,  // a client's only node drains during a form
	1984,  // HTTP 503 from an HTTP+SSE server, before a restore
	2048,  // a proxy hides a crash on another route
	2218,  // a client's process is detached while it is listed for a task
	2482,  // a client's process is detached while it is listed for a guardrail
	2538,  // the only node of mcpraft stdio drains for longer than it waits
	2796,  // a proxy responds to the reply to a form
	3344,  // the error of a stdio server's task looks like a secret
	5754,  // a legacy server asks a modern client for input during a drain
	6618,  // a larger stdio pool during an approved task
	8526,  // a user is blocked during a call to the client's process
	10220, // a shared session's upstream moves while a call is queued
	10376, // an HTTP upstream is disabled during its task
	11544, // an upstream is removed during a task at a client's process
	13452, // a larger stdio pool during the form of a task
	14146, // an altered replay of an approved round
	15318, // a second process of the user repeats a call that runs once
	21168, // mcpraft stdio calls a disabled upstream
	21278, // a lost session is replaced while the first URL is down
	23520, // a modern server's form times out at a legacy client
	23992, // a second process of the user sends the request state of a call that runs once
	27918, // a modern call asks for input after a login during a drain
	31106, // a task's user loses the role after its node has failed
	31734, // a retry gets its form while an abandoned call on the connection awaits input
	44346, // an abandoned retry waits for a client's process that has exited
	64865, // a resumed tasks/result continues a task at a client's process
}

// Virtual time advances fastest on one thread, so two processes each run half of the batches.
func TestEvenBatchesObeyPolicy(t *testing.T) { testBatches(t, 0) }
func TestOddBatchesObeyPolicy(t *testing.T)  { testBatches(t, 1) }

func testBatches(t *testing.T, parity int) {
	clustertest.Run(t, func(t *testing.T) {
		runtime.GOMAXPROCS(1)
		debug.SetGCPercent(400)
		first, count := seedRange(t)
		r := report{t: t, failures: make(map[string][]int), counts: make(map[string]map[string]int)}
		for i, plans := range batches(first, count) {
			if i%2 != parity {
				continue
			}
			var histories []history
			t.Run(fmt.Sprint("batch ", i), func(t *testing.T) { histories = runPlans(t, plans) })
			for pair := range slices.Chunk(histories, 2) {
				r.add(pair[0], pair[1])
				if count == 2 {
					t.Logf("\n%v\n\n%v", pair[0], pair[1])
				}
			}
		}
		r.logFailures()
		if os.Getenv("POLICY_HISTORIES") != "" {
			r.logCounts()
		}
	})
}

// seedRange returns a range of whole pairs.
func seedRange(t *testing.T) (first, count int) {
	number := func(text string) int {
		n, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			t.Fatal(err)
		}
		return int(n)
	}
	count = defaultHistories
	if testing.Short() {
		count = shortHistories
	}
	if text := os.Getenv("POLICY_SEED"); text != "" {
		first, count = number(text), 2
	}
	if text := os.Getenv("POLICY_HISTORIES"); text != "" {
		count = number(text)
	}
	return first - first%2, count + count%2
}

// seeds lists a range, and adds rareSeeds to the default range and to the short range.
func seeds(first, count int) (list []int) {
	for i := range count {
		list = append(list, first+i)
	}
	standard := count == defaultHistories || count == shortHistories
	if first == 0 && standard {
		for _, seed := range rareSeeds {
			list = append(list, seed, seed+1)
		}
	}
	return list
}

// batches groups the plans that can share a cluster.
func batches(first, count int) (list [][]*plan) {
	groups := make(map[string][]*plan)
	for pair := range slices.Chunk(seeds(first, count), 2) {
		if a, b := generate(pair[0]), generate(pair[1]); selected(a) || selected(b) {
			name := a.clusterEvent().name
			if a.plans(kills) && (a.inClient() || b.inClient()) { // see cluster.revives
				name += " and revived"
			}
			groups[name] = append(groups[name], a, b)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		list = slices.AppendSeq(list, slices.Chunk(groups[group], plansPerCluster))
	}
	return list
}

// selected reports whether p has all choices in POLICY_ONLY.
func selected(p *plan) bool {
	for wanted := range strings.SplitSeq(os.Getenv("POLICY_ONLY"), "; ") {
		if !slices.ContainsFunc(p.choices, func(c choice) bool { return strings.HasSuffix(c.dimension+": "+c.name, wanted) }) {
			return false
		}
	}
	return true
}

// A report collects the verdicts of the oracle.
type report struct {
	t        *testing.T
	failures map[string][]int          // seeds by violation
	counts   map[string]map[string]int // histories by dimension and value
}

func (r *report) add(a, b history) {
	valid := true
	for _, h := range []history{a, b} {
		if violation := h.violation(); violation != "" {
			r.fail(violation, h.seed, h.String())
			valid = false
		}
		for _, c := range h.choices {
			r.count(c.dimension, c.name, true)
		}
		for _, k := range []kind{started, toolReceived, approved, confirmed, denied, loggedIn, gaveUp, replayed, actedAgain, delayed, replaced, readAsMember, instanceEnded, eventHappened} {
			r.count("observed", string(k), h.of(k).exist())
		}
		r.count("observed", "cache hit", h.of(returned).with(cacheMarker).exist())
		r.count("observed", "repeat", h.of(returned).with(repeatMarker).exist())
		r.count("observed", "had to complete", h.mustComplete(h.inCall(1)))
	}
	if violation := difference(a, b); valid && violation != "" {
		r.fail(violation, a.seed, a.String()+"\n\n"+b.String())
	}
}

// fail prints only the first history of each violation, unless the test is verbose.
func (r *report) fail(violation string, seed int, history string) {
	if r.failures[violation] == nil || testing.Verbose() {
		r.t.Errorf("%s\nto reproduce: POLICY_SEED=%d go test ./test/policy\n%s\n", violation, seed, history)
	}
	r.failures[violation] = append(r.failures[violation], seed)
}

func (r *report) count(dimension, value string, occurred bool) {
	if r.counts[dimension] == nil {
		r.counts[dimension] = make(map[string]int)
	}
	if occurred {
		r.counts[dimension][value]++
	}
}

func (r *report) logFailures() {
	for _, violation := range slices.Sorted(maps.Keys(r.failures)) {
		seeds := r.failures[violation]
		r.t.Logf("%d failed: %s; seeds %v", len(seeds), violation, seeds[:min(len(seeds), 12)])
	}
}

func (r *report) logCounts() {
	for _, dimension := range slices.Sorted(maps.Keys(r.counts)) {
		var values []string
		for _, value := range slices.Sorted(maps.Keys(r.counts[dimension])) {
			values = append(values, fmt.Sprintf("%s (%d)", value, r.counts[dimension][value]))
		}
		r.t.Logf("%s: %s", dimension, strings.Join(values, ", "))
	}
}
