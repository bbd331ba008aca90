package trial

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"maps"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
)

const (
	pace         = 20 * time.Millisecond // interval between a client's calls
	callTimeout  = 30 * time.Second      // timeout per call; a call that reaches it is lost
	retry        = 50 * time.Millisecond // delay before a retry
	callsPerNode = 20                    // calls before a client moves to the next node
	longOnes     = 4                     // every fourth client makes long calls
)

// Config configures a Trial.
type Config struct {
	URLs     []string     // one gateway endpoint, at each node
	Token    string       // bearer token
	Prefix   string       // prefix of the upstream's tool names at the endpoint
	Clients  int          // number of concurrent clients
	Upstream *demo.Server // upstream that records the executed calls
	TLS      *tls.Config  // nil means the system defaults
}

// A Trial is one run of clients.
type Trial struct {
	c         Config
	name      string // prefix of the call keys in this run
	mu        sync.Mutex
	kinds     map[Kind]*Tally
	reasons   map[string]int
	calls     map[string]bool // by key of each Once call: whether it succeeded
	startedAt time.Time
	gap       time.Duration // longest time that a client went without a response
	ended     time.Duration // end of that gap, relative to startedAt
	open      int           // sessions opened
}

// New returns a Trial. It sends nothing until Run is called.
func New(c Config) *Trial {
	t := &Trial{
		c: c, name: rand.Text()[:8],
		kinds: make(map[Kind]*Tally), reasons: make(map[string]int), calls: make(map[string]bool),
	}
	for _, k := range Kinds {
		t.kinds[k] = new(Tally)
	}
	return t
}

// Run runs the clients until ctx is done, then waits for in-flight calls to finish or time out.
func (t *Trial) Run(ctx context.Context) {
	t.startedAt = time.Now()
	var clients sync.WaitGroup
	for i := range t.c.Clients {
		c := newClient(t, i)
		clients.Go(func() { c.work(ctx) })
	}
	clients.Wait()
}

// A Kind classifies a call by what a client may do if its outcome is unknown.
type Kind string

const (
	Repeatable Kind = "may be repeated"
	Once       Kind = "must not be repeated"
	Long       Kind = "takes a second, streamed"
)

// Kinds lists all kinds in display order.
var Kinds = []Kind{Repeatable, Once, Long}

// A Tally counts the calls of one kind.
type Tally struct {
	Calls  int `json:"calls"`
	OK     int `json:"ok"`
	Failed int `json:"failed"` // with an explicit error
	Again  int `json:"again"`  // succeeded after a retry
	Lost   int `json:"lost"`
	Twice  int `json:"twice"` // Once calls that were executed more than once
}

// A Report is the result of a trial.
type Report struct {
	Kinds     map[Kind]Tally `json:"kinds"`
	Reasons   map[string]int `json:"reasons"`    // failed calls by reason
	Outage    time.Duration  `json:"outage"`     // longest time without a response, among clients with short calls
	OutageEnd time.Duration  `json:"outage_end"` // end of that outage, relative to the start
	Clients   int            `json:"clients"`
	Sessions  int            `json:"sessions"` // opened; more than Clients if any were lost
}

// Clean reports whether no call was lost or executed twice.
func (r Report) Clean() bool {
	for _, k := range r.Kinds {
		if k.Lost > 0 || k.Twice > 0 {
			return false
		}
	}
	return true
}

// Sum returns the total of all kinds.
func (r Report) Sum() Tally {
	var sum Tally
	for _, k := range r.Kinds {
		sum.Calls += k.Calls
		sum.OK += k.OK
		sum.Failed += k.Failed
		sum.Again += k.Again
		sum.Lost += k.Lost
		sum.Twice += k.Twice
	}
	return sum
}

// Report compares the clients' results with what the upstream executed. During a run, it returns
// the results so far.
func (t *Trial) Report() Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := Report{Kinds: make(map[Kind]Tally), Reasons: make(map[string]int), Outage: t.gap, OutageEnd: t.ended, Clients: t.c.Clients, Sessions: t.open}
	for kind, tally := range t.kinds {
		r.Kinds[kind] = *tally
	}
	maps.Copy(r.Reasons, t.reasons)
	once := r.Kinds[Once]
	for key, answered := range t.calls {
		switch done := t.c.Upstream.Counted(key); {
		case done > 1:
			once.Twice++
		case done == 0 && answered:
			once.OK--
			once.Lost++
		}
	}
	r.Kinds[Once] = once
	return r
}
