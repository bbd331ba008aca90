package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	recordAfter    = 2 * time.Second // age at which a call gets a record
	recordEvery    = 2 * time.Second // minimum time between writes of one record
	recordInterval = 500 * time.Millisecond
	recordTimeout  = 5 * time.Second
	maxRecorded    = 4096 // calls per node that have or await a record
	maxDropped     = 4096 // records queued for deletion; any others expire
)

// A ResumePoint holds everything that another node needs to fetch a call's response from the
// upstream.
type ResumePoint struct {
	Alias       string
	Protocol    string // negotiated with the upstream
	Session     string // upstream session ID in plaintext; "" if none
	Request     mcp.ID // the call's ID at the upstream
	LastEventID string // latest event of the upstream's stream

	// Call describes the client's request in at most record.MaxCallRequest bytes. It is "" if the request
	// is unknown.
	Call string
}

// Reached records the position reached in the upstream's stream. Nothing is written for the first 2
// s. After that, the position is written at most every 2 s, batched with other calls. Reached does
// nothing if u has no LastEventID, because the response could not be fetched.
func (c *Call) Reached(u ResumePoint) {
	if u.LastEventID != "" {
		c.s.records.track(c, u)
	}
}

// callWrites tracks the state of a call's record.
type callWrites struct {
	startedAt time.Time
	at        ResumePoint
	tracked   bool      // present in callRecords
	dirty     bool      // changed since the last write
	written   time.Time // last write; zero if the call has no record
}

// callRecords tracks this node's calls that have a record in the log or will get a record when they
// are old enough.
type callRecords struct {
	mu      sync.Mutex
	calls   map[record.ID]*Call
	dropped []record.Call // records to delete; only ID and Session are set
}

func newCallRecords() callRecords { return callRecords{calls: make(map[record.ID]*Call)} }

func (r *callRecords) track(c *Call, u ResumePoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := &c.writes
	if !w.tracked {
		if len(r.calls) >= maxRecorded {
			return
		}
		r.calls[c.id], w.tracked = c, true
		w.startedAt = time.Now()
	}
	w.at, w.dirty = u, true
}

// drop stops tracking a finished call and queues its record for deletion.
func (r *callRecords) drop(c *Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.writes.tracked {
		return
	}
	delete(r.calls, c.id)
	if !c.writes.written.IsZero() && len(r.dropped) < maxDropped {
		r.dropped = append(r.dropped, record.Call{ID: c.id, Session: c.session})
	}
}

// due returns the records that are due to be written. If all is set, it returns every changed
// record.
func (r *callRecords) due(now time.Time, all bool, session func(*Call) (record.Call, bool)) (list []record.Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.calls {
		w := &c.writes
		if !w.dirty || !all && (now.Sub(w.startedAt) < recordAfter || now.Sub(w.written) < recordEvery) {
			continue
		}
		// Mark it as written in advance, so that any record that may exist is deleted later.
		w.dirty, w.written = false, now
		if rec, ok := session(c); ok {
			list = append(list, rec)
		}
	}
	return list
}

// failed marks the calls in list to be written again.
func (r *callRecords) failed(list []record.Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range list {
		if c := r.calls[list[i].ID]; c != nil {
			c.writes.dirty = true
		}
	}
}

func (r *callRecords) takeDropped() []record.Call {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.dropped
	r.dropped = nil
	return list
}

// recordOf builds the record of a call. ok is false if the call cannot be recorded. s.records.mu
// must be held.
func (s *Sessions) recordOf(c *Call) (rec record.Call, ok bool) {
	u := &c.writes.at
	sealed, err := sealUpstream(s.keys, c.session, []byte(u.Session))
	var request []byte
	if err == nil {
		request, err = sealUpstream(s.keys, c.session, []byte(u.Call))
	}
	if err == nil {
		rec = record.Call{
			ID: c.id, Session: c.session, RequestID: []byte(c.request), Alias: u.Alias, Protocol: u.Protocol,
			UpstreamSession: sealed, UpstreamRequest: []byte(u.Request), LastEventID: []byte(u.LastEventID), Request: request,
		}
		err = rec.Validate()
	}
	if err != nil {
		s.log.Debug("cannot record a call, so no other node can take it over", "error", err)
	}
	return rec, err == nil
}

// writeCalls writes and deletes call records in batches until ctx is done.
func (s *Sessions) writeCalls(ctx context.Context) {
	tick := aligned.NewTicker(recordInterval)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		s.putCalls(ctx, false)
		s.dropCalls(ctx)
	}
	// Delete the records of calls that finished during shutdown.
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastReport)
	defer cancel()
	s.dropCalls(last)
}

func (s *Sessions) putCalls(ctx context.Context, all bool) {
	byHome(s.records.due(time.Now(), all, s.recordOf), func(list []record.Call) {
		for len(list) > 0 {
			batch := callBatch(list)
			if err := s.housekeep(ctx, batch[0].Session, &fsm.PutCalls{Calls: batch}); err != nil {
				s.log.Debug("cannot write call records", "calls", len(list), "error", err)
				s.records.failed(list)
				return
			}
			list = list[len(batch):]
		}
	})
}

// byHome groups calls by their session's home, runs do concurrently for each group, and waits.
func byHome(calls []record.Call, do func([]record.Call)) {
	homes := make(map[home][]record.Call)
	for _, c := range calls {
		h := homeOf(c.Session)
		homes[h] = append(homes[h], c)
	}
	var crew supervise.Crew
	for _, list := range homes {
		crew.Go(func() { do(list) })
	}
	crew.Wait()
}

// callBatch returns the prefix of list that fits in one command.
func callBatch(list []record.Call) []record.Call {
	const recordBytes = 3 << 10 // at most, without the request
	room := fsm.MaxCallsAtOnce * recordBytes
	for i := range list {
		if room -= recordBytes + len(list[i].Request); room < 0 {
			return list[:i]
		}
	}
	return list
}

func (s *Sessions) dropCalls(ctx context.Context) {
	byHome(s.records.takeDropped(), func(list []record.Call) {
		for batch := range slices.Chunk(list, fsm.MaxBatchItems) {
			drop := new(fsm.DropCalls)
			for i := range batch {
				drop.IDs = append(drop.IDs, batch[i].ID)
			}
			if err := s.housekeep(ctx, batch[0].Session, drop); err != nil {
				s.log.Debug("cannot remove call records; they will expire", "calls", len(list), "error", err)
				return
			}
		}
	})
}

// housekeep proposes a command on behalf of this node, wherever the session's record is stored.
func (s *Sessions) housekeep(ctx context.Context, session string, command fsm.Command) error {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	_, err := s.Change(ctx, session, raftnode.Request{Actor: s.actor, Command: command})
	return err
}

// takeRecord claims a call whose node is gone by deleting its record. If ok is true, no other node
// can claim the call. After an error, it is unknown whether the claim succeeded.
func (s *Sessions) takeRecord(ctx context.Context, session string, id record.ID) (rec record.Call, ok bool, err error) {
	k, err := s.recordStoreOf(session)
	if err != nil {
		return rec, false, err
	}
	rec, err = k.call(ctx, id)
	if fault.Of(err) == fault.NotFound || err == nil && rec.Session != session {
		return rec, false, nil
	}
	if err != nil {
		return rec, false, err
	}
	receipt, err := k.Propose(ctx, raftnode.Request{Actor: s.actor, Command: &fsm.DropCalls{IDs: []record.ID{id}}})
	if err != nil {
		return rec, false, err
	}
	counts, err := receipt.Outcome.Counts()
	return rec, counts.Changed == 1, err
}
