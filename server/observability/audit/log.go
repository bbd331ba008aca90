package audit

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// A Node is the cluster interface that a Log needs. *raftnode.Node implements it.
type Node interface {
	raftnode.Replica
	Status() raftnode.Status
	Now() time.Time
	RetentionTime() time.Time
	CheckClock() error
	Watch(func(changes []fsm.Change))
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
	LeaderTask(name string, run func(ctx context.Context, term raftnode.Term) error)
	Raise(alarm, message string)
	Clear(alarm string)
	DiskStalled(took time.Duration) // is called several times a second while a write is overdue
}

// A Redactor keeps secrets out of events.
type Redactor interface {
	// HashSession maps a session ID to a pseudonym that is unusable as an ID.
	HashSession(id string) string
	// HashArgument hashes a value with a cluster key.
	HashArgument(value []byte) []byte
	// Mask returns a JSON value without what the guardrails of a server detect. via is the server in the
	// client's endpoint, which can be a virtual server, or "".
	Mask(server, via string, value []byte) []byte
}

// Config holds the options of a Log.
type Config struct {
	Self  string // name of this node
	Actor record.Principal
	Dir   string          // data directory; chains are stored below it
	Disk  auditstore.Disk // storage and encryption of the chains

	// Roots opens an audit log that was moved aside in Dir, and Keys encrypts its copy. Keys is nil if
	// Dir is not encrypted.
	Roots seal.Ring
	Keys  *atrest.Store

	// Seeded reports whether the cluster has received its initial settings. Until then, missing
	// audit settings do not mean that auditing is off. Seeded is nil if the cluster has no initial
	// settings.
	Seeded func(*fsm.View) (bool, error)

	Registerer prometheus.Registerer // nil disables metrics
	Logger     *slog.Logger          // nil discards logs
}

// A Log is one node's audit log. It is safe for concurrent use, and its methods can be called
// before Run.
type Log struct {
	node       Node
	redactor   Redactor
	listedName record.NameLookup
	exported   func(chain string) uint64
	c          Config
	log        *slog.Logger
	dir        string

	oldChainsMu sync.Mutex // serializes access to this node's older chains

	loading sync.Mutex            // serializes Load
	rules   atomic.Pointer[rules] // nil until the settings are known; events are queued until then
	reread  chan struct{}         // capacity 1
	loaded  chan struct{}         // closed after the state is first read
	settled chan struct{}         // closed once rules is set

	queue   queue
	running calls
	file    *auditstore.Running
	syncs   syncs

	anonymous, proven *floodLimit // see putUnauthenticated

	// Disk health: the steps that can block indefinitely, and the overall state.
	writing, sealing, syncing, reserving step
	diskLow                              atomic.Bool
	failure                              atomic.Pointer[writeFailure] // nil while events can be written

	chain           atomic.Pointer[chain] // nil until write opens it
	supersededChain atomic.Int64          // number of the latest chain whose copy is ahead of this node
	flushes         chan chan error
	sealed          chan struct{} // capacity 1; signals new blocks
	changes         chan struct{} // capacity 1; signals new change events

	copies   copies
	erasures erasures

	// Used only by the write goroutine.
	rowBuf   []auditstore.Row // reusable buffer; rows are encoded immediately
	entryBuf []auditstore.Entry
	sessions map[string]string // cached pseudonyms of recent sessions

	// Used only by the share goroutine.
	sender   sender
	anchored record.AuditHead

	metrics *metrics

	mu       sync.Mutex
	watchers []func()
}

// New returns a Log. It fails if the directory has chains that c.Disk cannot decrypt. Nothing is
// written until Run or Load is called.
// listedName resolves the tool names in rules. exported returns the last event of a chain that all
// required sinks have.
func New(node Node, redactor Redactor, listedName record.NameLookup, exported func(chain string) uint64, c Config) (*Log, error) {
	if err := c.Disk.CheckKeys(DirIn(c.Dir)); fault.Of(err) == fault.Precondition { // Run reports disk errors
		return nil, err
	}
	l := &Log{
		node: node, redactor: redactor, listedName: listedName, exported: exported,
		c: c, log: cmp.Or(c.Logger, slog.New(slog.DiscardHandler)), dir: DirIn(c.Dir),
		reread: make(chan struct{}, 1), loaded: make(chan struct{}), settled: make(chan struct{}),
		queue: queue{wake: make(chan struct{}, 1)}, syncs: syncs{wake: make(chan struct{}, 1)},
		flushes: make(chan chan error), sealed: make(chan struct{}, 1), changes: make(chan struct{}, 1),
		erasures: erasures{wake: make(chan struct{}, 1)}, anonymous: newFloodLimit(), proven: newFloodLimit(),
	}
	l.recoverCalls()
	l.erasures.due.Store(true)
	l.copies.closed.Store(l.canInherit()) // a new copy would take the place of an inherited chain
	l.metrics = newMetrics(c.Registerer)
	node.Watch(l.handleChanges)
	node.Handle(opStore.ServedBy(l.serveStore))
	node.LeaderTask("rows of changes", l.move)
	return l, nil
}

// Changed registers f to be called whenever events are sealed into a block. f must not block.
func (l *Log) Changed(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watchers = append(l.watchers, f)
}

// Ready waits until the state is first read or ctx is done. Until then, no call waits for its event
// to be written.
func (l *Log) Ready(ctx context.Context) error {
	select {
	case <-l.loaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *Log) notifyWatchers() {
	l.mu.Lock()
	watchers := l.watchers
	l.mu.Unlock()
	for _, f := range watchers {
		f()
	}
}

// Run writes events until ctx is done, and then writes the events that are still queued.
func (l *Log) Run(ctx context.Context) error {
	if l.canInherit() && l.inherit(ctx) != nil {
		return nil // stopped before it joined a cluster
	}
	l.copies.closed.Store(false)
	crew, ctx := supervise.NewCrew(ctx)
	opening, stopOpening := context.WithCancel(context.WithoutCancel(ctx))
	defer stopOpening()
	crew.Go(func() { l.follow(ctx) })
	crew.Go(func() { l.watch(ctx) })
	crew.Go(func() { l.write(ctx, opening) })
	crew.Go(func() { l.sync(ctx) })
	crew.Go(func() { l.seal(ctx) })
	crew.Go(func() { l.share(ctx) })
	<-ctx.Done()
	defer time.AfterFunc(finalWriteTimeout, stopOpening).Stop()
	crew.Wait()
	return l.close(opening)
}

// Intervals of periodic work. Events that arrive within writeEvery are written in one batch, which
// keeps them cheap.
const (
	writeEvery = 5 * time.Millisecond
	sealEvery  = time.Second
	watchEvery = 250 * time.Millisecond
	retryEvery = time.Second
)

// write appends queued events to the chain until ctx is done. opening limits the wait for the leader,
// which a node needs to open its first chain. It outlasts ctx, so that the last events are written.
func (l *Log) write(ctx, opening context.Context) {
	if wait.For(ctx, l.settled) != nil {
		return
	}
	if n, err := l.latestChain(); err != nil || n > 0 {
		open := func() error { _, err := l.open(opening); return err }
		for errors.Is(l.writing.do(open), errNoCluster) && ctx.Err() == nil { // watch reports other errors
			_ = wait.Sleep(ctx, watchEvery)
		}
	}
	var spare []rawEvent
	for wait.For(ctx, l.queue.wake) == nil {
		notes, lost := l.queue.take(spare)
		l.save(ctx, opening, notes, lost)
		clear(notes)
		spare = notes
		_ = wait.Sleep(ctx, writeEvery)
	}
}

// save writes the events for notes. It retries until the write succeeds, ctx is done, or the
// settings allow dropping the events.
func (l *Log) save(ctx, opening context.Context, notes []rawEvent, lost uint64) {
	r := l.rules.Load()
	if r == nil {
		return // this node never received the cluster's settings
	}
	rows := make([]*auditstore.Row, 0, len(notes)+1)
	l.rowBuf = slices.Grow(l.rowBuf[:0], len(notes))
	defer func() { clear(l.rowBuf) }()
	var waiting []chan error
	again, ahead := uint64(0), time.Duration(0)
	if l.node.CheckClock() != nil {
		ahead = time.Since(l.node.Now())
	}
	for i := range notes {
		if row := l.rowOf(&notes[i], r); row != nil {
			row.Time -= ahead.Microseconds()
			rows = append(rows, row)
			if notes[i].required {
				again++
			}
		}
		if notes[i].saved != nil {
			waiting = append(waiting, notes[i].saved)
		}
	}
	count := uint64(len(rows)) - again
	if lost > 0 {
		rows = append(rows, l.missing(lost))
	}
	if len(rows) == 0 {
		l.release(notes)
		return
	}
	err := l.append(opening, rows)
	for ; err != nil; err = l.append(opening, rows) {
		if now := l.rules.Load(); ctx.Err() != nil || now != nil && now.Drop {
			l.queue.countLost(count + lost)
			l.metrics.dropped.Add(float64(count))
			break
		}
		_ = wait.Sleep(ctx, retryEvery)
	}
	if err == nil || ctx.Err() == nil { // after a failure at shutdown, the next process reports the calls
		l.release(notes)
	}
	if err == nil {
		l.metrics.rows.Add(float64(count))
		if c := l.chain.Load(); c != nil {
			l.file.Checkpoint(c.name, rows[len(rows)-1].Number)
		}
	}
	if len(waiting) > 0 {
		l.syncs.schedule(waiting, err)
	}
}

// missing returns the event that reports n lost events.
func (l *Log) missing(n uint64) *auditstore.Row {
	return l.nodeEvent("audit.missing", auditstore.Details{Outcome: exchange.Lost.String(), Times: n, Error: "not_written"})
}

// nodeEvent returns an event for an action of this node itself.
func (l *Log) nodeEvent(action string, d auditstore.Details) *auditstore.Row {
	return &auditstore.Row{
		Time: l.node.Now().UnixMicro(), User: UserOf(l.c.Actor), Action: action,
		Type: string(record.PatternMember), Resource: l.c.Self, Details: d,
	}
}

var errDiskLow = errors.New("the disk is almost full, and the remaining space is reserved for the Raft log")

func (l *Log) append(ctx context.Context, rows []*auditstore.Row) error {
	return l.writing.do(func() error {
		if l.diskLow.Load() {
			return errDiskLow
		}
		if c := l.chain.Load(); c != nil && int64(c.number) <= l.supersededChain.Load() {
			_, err := c.Seal()
			if err != nil {
				return err
			}
			l.abandonChain(c)
		}
		c, err := l.open(ctx)
		if err == nil {
			err = c.Append(rows...)
		}
		if errors.Is(err, fs.ErrNotExist) { // the directory was removed
			l.abandonChain(c)
		}
		return err
	})
}

// seal seals the written events into a block once a second, and on Flush.
func (l *Log) seal(ctx context.Context) {
	tick := aligned.NewTicker(sealEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = l.sealNow() // sealNow logs the error
			l.reserve(l.Notes())
		case done := <-l.flushes:
			_ = wait.Sleep(ctx, 2*writeEvery) // let write pick up the most recent events
			done <- l.sealNow()
		case <-ctx.Done():
			return
		}
	}
}

// Flush seals the events recorded so far into a block, which makes them readable.
func (l *Log) Flush() error {
	now := time.Now()
	if max(l.writing.running(now), l.sealing.running(now)) > diskTimeout {
		return errStalled // a search needs its time for the blocks that it can read
	}
	timer := time.NewTimer(diskTimeout)
	defer timer.Stop()
	done := make(chan error, 1)
	select {
	case l.flushes <- done:
	case <-timer.C:
		return errStalled
	}
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return errStalled
	}
}

// Dir returns the directory that contains one subdirectory for each chain or copy on this node.
func (l *Log) Dir() string { return l.dir }

func (l *Log) sealNow() error {
	c := l.chain.Load()
	if c == nil {
		return nil
	}
	if rows, _ := c.Waiting(); rows == 0 {
		return nil
	}
	var blocks []*auditstore.Block
	failedBefore := l.sealing.err.Load() != nil
	err := l.sealing.do(func() (err error) {
		blocks, err = c.Seal()
		return err
	})
	if err != nil && !failedBefore { // the alarm lasts as long as the failure
		l.log.Warn("cannot write audit events to disk yet", "err", err)
	}
	if len(blocks) > 0 {
		wait.Wake(l.sealed)
		l.notifyWatchers()
	}
	return err
}

// Timeouts at shutdown. Their sum is less than the time that the supervisor allows for a stop.
const (
	finalWriteTimeout = 2 * time.Second // for opening a chain for the last events
	finalCopyTimeout  = 2 * time.Second // for copying the last blocks
)

// close writes, seals and copies the remaining events, and closes all chains.
func (l *Log) close(opening context.Context) error {
	l.putSummaries(time.Now(), true)
	notes, lost := l.queue.take(nil)
	ended, end := context.WithCancel(context.Background())
	end()
	l.save(ended, opening, notes, lost)
	err := l.sealNow()
	ctx, cancel := context.WithTimeout(context.Background(), finalCopyTimeout)
	defer cancel()
	l.send(ctx)
	if c := l.chain.Swap(nil); c != nil {
		err = errors.Join(err, c.Close())
	}
	return errors.Join(err, l.copies.close())
}
