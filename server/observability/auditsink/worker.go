package auditsink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// A worker sends the events of all chains that this node is responsible for to one sink.
type worker struct {
	Options
	s        *Sinks
	manner   Manner
	bytes    int // current batch size; reduced after a batch was too large
	accepted int // batches since bytes was last reduced
	chains   map[string]*chain
	headed   string // ID of the last heads that were sent

	mu    sync.Mutex
	at    map[string]position // confirmed position, by chain
	err   string              // error from the last attempt; "" on success
	since time.Time           // start of the current run of failures

	oldest time.Time // time of the oldest unconfirmed event; zero if none
}

// A position is a sink's progress on a chain.
type position struct {
	row  uint64
	time time.Time // timestamp of that event

	rejected rejections // total up to that event
}

func newWorker(s *Sinks, o Options) *worker {
	m := o.Target.Manner()
	return &worker{Options: o, s: s, manner: m, bytes: m.Bytes, chains: make(map[string]*chain), at: make(map[string]position)}
}

// run sends events until ctx is done. It retries failures with exponential backoff.
func (w *worker) run(ctx context.Context) error {
	clear(w.chains) // discard state left by a run that panicked
	defer w.end()
	pace := w.s.c.pace
	var pause time.Duration
	for {
		arrived, err := w.round(ctx)
		if ctx.Err() != nil {
			return nil
		}
		delay := pace.poll
		if err != nil {
			pause = min(max(2*pause, pace.retry/100), pace.retry)
			delay = max(pause/2+rand.N(pause/2+1), min(fault.As(err).RetryAfter, pace.retry))
		} else if arrived {
			pause = 0
		}
		if err != nil || arrived {
			w.recordResult(err)
		}
		if wait.Sleep(ctx, delay) != nil {
			return nil
		}
	}
}

// end closes the target. A clean close confirms everything that was sent.
func (w *worker) end() {
	if w.Target.Close() != nil {
		return
	}
	for name, c := range w.chains {
		if n := len(c.marks); n > 0 {
			w.reach(name, c.marks[n-1].position)
		}
	}
}

// recordResult records the result of a round, and logs when the sink starts failing or recovers.
func (w *worker) recordResult(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		if w.err != "" {
			w.s.c.Logger.Info("audit sink has recovered", "sink", w.Name, "after", time.Since(w.since).Round(time.Second).String())
		}
		w.err = ""
		return
	}
	w.s.metrics.failures.WithLabelValues(w.Name).Inc()
	if w.err == "" {
		w.since = time.Now()
		w.s.c.Logger.Warn("audit sink is not accepting events", "sink", w.Name, "err", err)
	}
	w.err = shortError(err)
}

// shortError returns the message and hint of err, sanitized and truncated to fit in a cursor.
func shortError(err error) string {
	e := fault.As(err)
	text := e.Message
	if e.Hint != "" {
		text += "; " + e.Hint
	}
	text = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
	return safetext.Truncate(text, record.MaxSinkError, "")
}

func (w *worker) failing() (why string, since, oldest time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err, w.since, w.oldest
}

// cursors returns the sink's cursor for each chain.
func (w *worker) cursors() (list []record.SinkCursor) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for chain, at := range w.at {
		c := record.SinkCursor{Sink: w.Name, Chain: chain, Row: at.row, Node: w.s.c.Node, Error: w.err, Rejected: at.rejected.count, Rejection: at.rejected.reason}
		if !at.time.IsZero() {
			c.Time = record.LogTimeAt(at.time)
		}
		if w.err != "" {
			c.Since = record.LogTimeAt(w.since)
		}
		if c.Validate() != nil { // the text is not valid in a record
			if c.Rejection = ""; c.Error != "" {
				c.Error = "see the log of " + w.s.c.Node
			}
		}
		list = append(list, c)
	}
	return list
}

// round sends all batches that are due. arrived reports that new events were confirmed or that none
// are outstanding.
func (w *worker) round(ctx context.Context) (arrived bool, err error) {
	if err := w.Target.Check(); err != nil {
		doubtful := w.rewind()
		if !doubtful { // an idle connection ended, so nothing was lost
			err = nil
		}
		return false, err
	}
	chains, err := w.assignedChains()
	if err != nil {
		return false, err
	}
	for more := true; more; {
		more = false
		for _, c := range chains {
			c.fill(w.bytes)
			if !c.due(w) {
				continue
			}
			full := c.batch.bytes >= w.bytes
			c.batch.Name = fmt.Sprintf("%s/%016d-%016d", c.name, c.first, c.last.row)
			rejected, err := w.deliver(ctx, c.batch)
			if err != nil {
				w.rewind()
				return false, err
			}
			c.sent(w.manner.Doubt, rejected)
			more = more || full
		}
	}
	if err := w.sendHeads(ctx); err != nil {
		return false, err
	}
	return w.confirmBatches(), nil
}

// send makes one request, and returns the events that a partial success excludes.
func (w *worker) send(ctx context.Context, b *Batch) (rejected rejections, err error) {
	ctx, cancel := context.WithTimeout(ctx, w.s.c.pace.send)
	defer cancel()
	err = w.Target.Send(ctx, b)
	if r, ok := errors.AsType[*RejectedError](err); ok {
		rejected, err = rejections{uint64(min(r.Lines, int64(len(b.Lines)))), shortError(fault.New(fault.Invalid, "%s", r.Why))}, nil
	}
	if err == nil {
		w.s.metrics.rows.WithLabelValues(w.Name).Add(float64(uint64(len(b.Lines)) - rejected.count))
	}
	return rejected, err
}

// rewind closes the target and rewinds to the last confirmed positions. doubtful reports that some
// events were sent but not confirmed.
func (w *worker) rewind() (doubtful bool) {
	if w.manner.Doubt > 0 { // the failure could predate the end of a doubt period, so confirm nothing
		w.setOldestUnconfirmed(w.oldestUnconfirmed())
	} else {
		w.confirmBatches()
	}
	_ = w.Target.Close() // ignore the result: unconfirmed events are sent again
	for _, c := range w.chains {
		doubtful = doubtful || len(c.marks) > 0
	}
	if w.manner.Doubt > 0 {
		w.headed = ""
	}
	clear(w.chains)
	return doubtful
}

// oldestUnconfirmed returns the time of the oldest unconfirmed event, or the zero time if there is
// none.
func (w *worker) oldestUnconfirmed() (oldest time.Time) {
	for _, c := range w.chains {
		if since := c.oldestUnconfirmed(); !since.IsZero() && (oldest.IsZero() || since.Before(oldest)) {
			oldest = since
		}
	}
	return oldest
}

func (w *worker) setOldestUnconfirmed(since time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.oldest = since
}

// assignedChains returns the chains that this node sends, each positioned after the events that the
// sink has.
func (w *worker) assignedChains() (list []*chain, err error) {
	names, err := auditstore.Chains(w.s.c.Dir)
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot read the audit log directory: %v", err)
	}
	for _, name := range names {
		sends, whole := w.s.sends(name)
		if !sends {
			delete(w.chains, name)
			w.dropChain(name)
			continue
		}
		c := w.chains[name]
		noted := w.s.cursor(w.Name, name)
		if c == nil || noted.Row > c.row { // start, or skip ahead if another node has sent more
			from := w.position(name)
			if noted.Row >= from.row {
				from.row, from.time = noted.Row, noted.Time.Time()
			}
			if noted.Rejected > from.rejected.count {
				from.rejected = rejections{noted.Rejected, noted.Rejection}
			}
			c = &chain{w: w, name: name, complete: whole, row: from.row, rejected: from.rejected, follower: w.s.c.Disk.Follow(w.s.dir(name), from.row)}
			w.chains[name] = c
			w.reach(name, from)
		}
		c.complete = whole
		list = append(list, c)
	}
	return list, nil
}

func (w *worker) position(chain string) position {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.at[chain]
}

func (w *worker) reach(chain string, at position) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.at[chain] = at
}

func (w *worker) dropChain(chain string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.at, chain)
}

// confirmBatches confirms the batches whose doubt period has passed. arrived reports that new
// events were confirmed or that none are outstanding.
func (w *worker) confirmBatches() (arrived bool) {
	now := time.Now()
	for name, c := range w.chains {
		i := 0
		for i < len(c.marks) && !c.marks[i].confirmAt.After(now) {
			i++
		}
		if i > 0 {
			w.reach(name, c.marks[i-1].position)
			c.marks = slices.Delete(c.marks, 0, i)
			arrived = true
		}
	}
	oldest := w.oldestUnconfirmed()
	w.setOldestUnconfirmed(oldest)
	return arrived || oldest.IsZero()
}

// sendHeads sends the heads of all chains, once an hour.
func (w *worker) sendHeads(ctx context.Context) error {
	if w.headsID(time.Now()) == w.headed {
		return nil
	}
	b, err := w.heads()
	if b == nil {
		return err
	}
	if _, err := w.send(ctx, b); err != nil {
		w.rewind()
		return err
	}
	w.headed = b.Lines[0].Row.ID
	return nil
}

func (w *worker) headsID(now time.Time) string {
	return "heads-" + w.s.c.Node + "-" + now.UTC().Format("2006-01-02T15")
}

// heads returns a batch with the current heads of all chains, or nil if there are none yet.
func (w *worker) heads() (*Batch, error) {
	k := w.s.now()
	now := time.Now().UTC()
	all := adminapi.AuditHeads{ID: w.headsID(now), Timestamp: adminapi.TimeOf(now)}
	if len(k.heads) == 0 {
		return nil, nil
	}
	for i := range k.heads {
		all.Heads = append(all.Heads, adminapi.AuditHeadOf(k.cluster, &k.heads[i]))
	}
	text, err := json.Marshal(all)
	if err != nil {
		return nil, fault.New(fault.Internal, "cannot encode chain heads: %w", err)
	}
	b := &Batch{Name: "heads/" + now.Format("2006-01-02T15") + "-" + w.s.c.Node}
	b.add(Line{Row: adminapi.AuditRow{ID: all.ID, Timestamp: now, User: "node:" + w.s.c.Node, Action: "audit.anchor"}, JSON: text})
	return b, nil
}

// A chain is a worker's state for sending one chain.
type chain struct {
	w          *worker
	name       string
	complete   bool // no other node has the events that are missing here
	follower   *auditstore.Follower
	row        uint64           // last event read
	unbatched  []auditstore.Row // events read but not yet batched
	batch      *Batch           // pending batch; nil if none
	batchStart time.Time        // when the first event was added to batch
	first      uint64           // number of the first event in batch
	last       position         // position of the last event in batch
	rejected   rejections       // total over all sent batches
	marks      []mark           // sent but unconfirmed batches, oldest first
}

// A mark is the end position of a sent batch, which counts as delivered at the time confirmAt.
type mark struct {
	position
	first     time.Time // timestamp of the batch's first event
	confirmAt time.Time
}

// fill adds events to the batch until it reaches limit bytes or no events remain.
func (c *chain) fill(limit int) {
	for c.batch == nil || c.batch.bytes < limit {
		if len(c.unbatched) == 0 {
			if !c.read() {
				return
			}
			continue
		}
		if c.batch == nil {
			c.batch, c.batchStart, c.first = new(Batch), time.Now(), c.unbatched[0].Number
		}
		c.batch.add(lineOf(c.w.s.row(c.name, &c.unbatched[0])))
		c.last = position{row: c.unbatched[0].Number, time: time.UnixMicro(c.unbatched[0].Time)}
		c.unbatched = c.unbatched[1:]
	}
}

// lineOf encodes an event in the format that all sinks receive.
func lineOf(row adminapi.AuditRow) Line {
	text, err := json.Marshal(&row)
	if err != nil { // an embedded JSON value was truncated when stored
		row.Details.Arguments, row.Details.Before, row.Details.After = nil, nil, nil
		text, _ = json.Marshal(&row) // strings and numbers always encode
	}
	return Line{Row: row, JSON: safetext.JSON(text)}
}

// read reads the next block. It returns false if no block is available.
func (c *chain) read() (more bool) {
	for b, err := range c.follower.Blocks() {
		if err != nil {
			c.w.s.c.Logger.Error("part of the audit log is damaged and cannot be sent; run mcpraft audit verify for details", "sink", c.w.Name, "chain", c.name, "err", err)
			continue
		}
		if b.First > c.row+1 {
			if !c.complete { // the owner will send the missing events when it returns
				c.follower = c.w.s.c.Disk.Follow(c.w.s.dir(c.name), c.row)
				return false
			}
			c.w.s.c.Logger.Error("audit events were removed before a sink received them", "sink", c.w.Name, "chain", c.name, "first", c.row+1, "last", b.First-1)
			c.w.s.metrics.lost.WithLabelValues(c.w.Name).Add(float64(b.First - 1 - c.row))
		}
		for row, err := range b.Read(nil) {
			if err != nil {
				c.w.s.c.Logger.Error("cannot read an audit log block; run mcpraft audit verify for details", "sink", c.w.Name, "chain", c.name, "err", err)
				break
			}
			if row.Number > c.row {
				c.unbatched = append(c.unbatched, row)
			}
		}
		c.row = b.Last()
		if len(c.unbatched) == 0 && c.batch == nil && len(c.marks) == 0 { // every event in the block was erased
			c.w.reach(c.name, position{c.row, time.UnixMicro(b.To), c.rejected})
		}
		return true
	}
	return false
}

// due reports whether the batch should be sent now.
func (c *chain) due(w *worker) bool {
	return c.batch != nil && (c.batch.bytes >= w.bytes || time.Since(c.batchStart) >= w.manner.Every)
}

// sent records that the target accepted the batch.
func (c *chain) sent(doubt time.Duration, rejected rejections) {
	c.rejected.add(rejected)
	c.last.rejected = c.rejected
	c.marks = append(c.marks, mark{position: c.last, first: c.batch.Lines[0].Row.Timestamp, confirmAt: time.Now().Add(doubt)})
	c.batch = nil
}

// oldestUnconfirmed returns the time of the oldest unconfirmed event, or the zero time if there is
// none.
func (c *chain) oldestUnconfirmed() time.Time {
	if len(c.marks) > 0 {
		return c.marks[0].first
	}
	if c.batch != nil {
		return c.batch.Lines[0].Row.Timestamp
	}
	return time.Time{}
}
