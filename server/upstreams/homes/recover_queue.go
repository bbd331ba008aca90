package homes

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	// maxCalledReturns limits the homes that are queued for calls. Other calls repeat their request.
	maxCalledReturns = 1024

	// failureLifetime is the time for which calls receive a failure, before a call causes another attempt.
	failureLifetime = 2 * time.Second
)

// returns tracks a node's attempts to bring back homes after a restore of the cluster.
type returns struct {
	called chan key

	mu          sync.Mutex
	queued      map[key]bool // the contents of called
	running     map[key]bool
	failures    map[key]returnFailure // at most maxKnown
	awaited     map[key]string        // the nodes of the homes that the last survey has found to return
	firstSurvey time.Time
	formerNodes bool
}

type returnFailure struct {
	err error
	at  time.Time
}

func newReturns() *returns {
	return &returns{
		called:   make(chan key, maxCalledReturns),
		queued:   make(map[key]bool),
		running:  make(map[key]bool),
		failures: make(map[key]returnFailure),
	}
}

// request queues a called home, unless an attempt is in progress or has just failed. It returns that failure.
func (r *returns) request(k key) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	failure, failed := r.failures[k]
	if failed && time.Since(failure.at) < failureLifetime {
		return failure.err
	}
	if r.queued[k] || r.running[k] {
		return nil
	}
	select {
	case r.called <- k:
		r.queued[k] = true
	default:
	}
	return nil
}

// run calls attempt and records its result, unless another attempt for k is in progress. called is set if k is from
// r.called.
func (r *returns) run(k key, called bool, attempt func() error) {
	r.mu.Lock()
	if called {
		delete(r.queued, k)
	}
	busy := r.running[k]
	r.running[k] = true
	r.mu.Unlock()
	if busy {
		return
	}

	err := attempt()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, k)
	delete(r.failures, k)
	if err == nil {
		return
	}
	if len(r.failures) >= maxKnown {
		clear(r.failures)
	}
	r.failures[k] = returnFailure{err: err, at: time.Now()}
}

// failuresAmong returns the number of homes whose last attempt has failed, and one of the errors.
func (r *returns) failuresAmong(keys []key) (count int, example error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range keys {
		if failure, failed := r.failures[k]; failed {
			count++
			example = failure.err
		}
	}
	return count, example
}

// A Return reports that a node brings back the homes of an upstream that are bound to Node.
type Return struct {
	Alias string `cbor:"1,keyasint"`
	Node  string `cbor:"2,keyasint"`
	Error string `cbor:"3,keyasint,omitempty"` // of one home whose last attempt has failed
	Hint  string `cbor:"4,keyasint,omitempty"`
}

// report returns Report.Returns, in no particular order.
func (r *returns) report() []Return {
	r.mu.Lock()
	defer r.mu.Unlock()
	groups := make(map[Return]Return)
	for k, node := range r.awaited {
		id := Return{Alias: k.alias, Node: node}
		group := id
		if failure := fault.As(r.failures[k].err); failure != nil {
			group.Error = failure.Message
			group.Hint = failure.Hint
		}
		if group.Error >= groups[id].Error {
			groups[id] = group
		}
	}
	list := slices.Collect(maps.Values(groups))
	return list[:min(len(list), maxReported)]
}

func (r *returns) recordSurvey(awaited map[key]string, formerNodesExist bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.awaited = awaited
	r.formerNodes = r.formerNodes || formerNodesExist
	if r.firstSurvey.IsZero() {
		r.firstSurvey = time.Now()
	}
}

// formerNodesExist reports whether a node has returned with a home from before the restore.
func (r *returns) formerNodesExist() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.formerNodes
}

// delayHasPassed reports whether this node has been in the restored cluster for AdoptionDelay.
func (r *returns) delayHasPassed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.firstSurvey.IsZero() && time.Since(r.firstSurvey) >= AdoptionDelay
}
