package audit

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// Limits on a search.
const (
	maxResultBytes = 3 << 20   // per Answer, which must fit in one peer frame
	maxDamage      = 8         // damage reports per Answer
	clockSlack     = time.Hour // how far a clock can step back before searches miss events
	changesAtOnce  = 256       // change events read per batch
)

// A Position is a point in the total order of events, which is by time and then by ID. A Position
// without a chain precedes all events with the same time.
type Position struct {
	Time   int64  `cbor:"1,keyasint,omitempty"` // Unix µs
	Chain  string `cbor:"2,keyasint,omitempty"`
	Number uint64 `cbor:"3,keyasint,omitempty"`
}

func positionOf(row *adminapi.AuditRow) Position {
	chain, number, _ := auditstore.ParseID(row.ID)
	return Position{row.Timestamp.UnixMicro(), chain, number}
}

// An order is the sort direction of a search.
type order struct{ oldest bool }

// compare returns a negative number if a comes before b.
func (o order) compare(a, b Position) int {
	if !o.oldest {
		a.Time, b.Time, a.Number, b.Number = b.Time, a.Time, b.Number, a.Number
	}
	return cmp.Or(cmp.Compare(a.Time, b.Time), strings.Compare(a.Chain, b.Chain), cmp.Compare(a.Number, b.Number))
}

// A part is an entry in the search heap: either an event, or a segment or a batch of blocks or change
// events that open expands into more parts. Nothing in a part comes before its Position.
type part struct {
	Position
	row    *adminapi.AuditRow
	change *record.ChangeRow // see Found.Change
	open   func() ([]part, error)
	of     *auditstore.Segment // set for a batch of blocks; these can be opened concurrently
}

// A search merges chains in time order, regardless of the order of events in the files. It
// maintains a heap of parts and expands a segment or batch only when it reaches the top. Memory use
// is therefore limited to about one page of events for each block of the batches that overlap the
// current position.
type search struct {
	order
	*matcher
	text   *textMatcher
	after  *Position // nil for the first page
	limit  int
	dir    string // contains the chains
	disk   auditstore.Disk
	slots  cpuSlots
	index  *index
	stored bool // see Query.Stored

	from, to int64                       // time range, inclusive
	parts    []part                      // a heap
	opened   map[*auditstore.Segment]int // number of each segment's batches that are still in parts
	damage   []string
}

func (s *search) Len() int           { return len(s.parts) }
func (s *search) Less(i, j int) bool { return s.compare(s.parts[i].Position, s.parts[j].Position) < 0 }
func (s *search) Swap(i, j int)      { s.parts[i], s.parts[j] = s.parts[j], s.parts[i] }
func (s *search) Push(x any)         { s.parts = append(s.parts, x.(part)) }
func (s *search) Pop() any {
	last := s.parts[len(s.parts)-1]
	s.parts = slices.Delete(s.parts, len(s.parts)-1, len(s.parts))
	return last
}

// run collects events until the page is full or ctx is done. reached is the position where it
// stopped, or nil if the search is complete.
func (s *search) run(ctx context.Context) (rows []Found, reached *Position) {
	defer s.close()
	heap.Init(s)
	bytes := 0
	for s.Len() > 0 {
		next := s.parts[0]
		if next.row == nil {
			if ctx.Err() != nil {
				if s.after != nil && s.compare(next.Position, *s.after) < 0 { // a part can start on an earlier page
					return rows, s.after
				}
				return rows, &Position{Time: next.Time}
			}
			s.expand(ctx)
			continue
		}
		if next.change != nil {
			bytes += rowSize(next.row) + len(next.change.Before) + len(next.change.After)
		}
		if bytes += rowSize(next.row); len(rows) == s.limit || bytes > maxResultBytes && len(rows) > 0 {
			last := positionOf(&rows[len(rows)-1].Row)
			return rows, &last
		}
		heap.Pop(s)
		if len(rows) == 0 || rows[len(rows)-1].Row.ID != next.row.ID { // a change event can be in both the state and a chain
			rows = append(rows, Found{next.Time, *next.row, next.change})
		}
	}
	return rows, nil
}

func rowSize(r *adminapi.AuditRow) int {
	d := &r.Details
	return 512 + len(r.User) + len(r.ResourceID) + len(r.UserAgent) + len(d.Endpoint) + len(d.Client) + len(d.Arguments) + len(d.Before) + len(d.After) + len(d.ErrorText)
}

// cpuSlots limits the cores that all searches of a node use together. A search holds a slot for one
// step, and never while it waits for a client or a peer. Waiting steps run in order of arrival.
type cpuSlots chan struct{}

// do calls step in a slot. It returns false if ctx is done first.
func (c cpuSlots) do(ctx context.Context, step func()) bool {
	if ctx.Err() != nil {
		return false
	}
	select {
	case c <- struct{}{}:
		defer func() { <-c }()
		step()
		return true
	case <-ctx.Done():
		return false
	}
}

// expand replaces the top part with its contents, unless ctx is done first. It opens consecutive
// batches in parallel.
func (s *search) expand(ctx context.Context) {
	next := []part{heap.Pop(s).(part)}
	for next[0].of != nil && s.Len() > 0 && s.parts[0].of != nil && len(next) < cap(s.slots) {
		next = append(next, heap.Pop(s).(part))
	}
	type opened struct {
		parts []part
		err   error
		ran   bool
	}
	results := make([]opened, len(next))
	open := func(i int) {
		results[i].ran = s.slots.do(ctx, func() { results[i].parts, results[i].err = next[i].open() })
	}
	var crew supervise.Crew
	for i := 1; i < len(next); i++ {
		crew.Go(func() { open(i) })
	}
	open(0)
	crew.Wait()
	for i, r := range results {
		if !r.ran {
			heap.Push(s, next[i])
			continue
		}
		if r.err != nil {
			s.damaged(r.err)
		}
		s.done(next[i].of)
		for _, p := range r.parts {
			heap.Push(s, p)
		}
	}
}

func (s *search) damaged(err error) {
	if errors.Is(err, fs.ErrNotExist) { // retention has just removed the file
		return
	}
	if text := fault.As(err).Message; len(s.damage) < maxDamage && !slices.Contains(s.damage, text) {
		s.damage = append(s.damage, text)
	}
}

// done releases one batch of segment, and closes the segment after its last batch.
func (s *search) done(segment *auditstore.Segment) {
	if segment == nil {
		return
	}
	if s.opened[segment]--; s.opened[segment] == 0 {
		delete(s.opened, segment)
		_ = segment.Close() // read-only
	}
}

func (s *search) close() {
	for segment := range s.opened {
		_ = segment.Close() // read-only
	}
}

// within sets the time range from the filter and s.after.
func (s *search) within() {
	s.from, s.to = s.Since, int64(math.MaxInt64)
	if s.Until != 0 {
		s.to = s.Until - 1
	}
	if s.after != nil && s.oldest {
		s.from = max(s.from, s.after.Time)
	} else if s.after != nil {
		s.to = min(s.to, s.after.Time)
	}
}

// wanted reports whether the interval [from, to] overlaps the time range of the search.
func (s *search) wanted(from, to int64) bool { return to >= s.from && from <= s.to }

// first returns the first Position, in search order, that an event in [from, to] could have.
func (s *search) first(from, to int64) Position {
	if s.oldest {
		return Position{Time: from}
	}
	return Position{Time: to}
}

// add appends row to parts if it matches the query. change is the stored form of a change event, or nil.
func (s *search) add(parts []part, row adminapi.AuditRow, change *record.ChangeRow) []part {
	at := positionOf(&row)
	if !s.match(&row) || s.after != nil && s.compare(at, *s.after) <= 0 || s.Changes && !isConfiguration(change) || !s.text.match(row) {
		return parts
	}
	if !s.stored {
		change = nil
	}
	return append(parts, part{Position: at, row: &row, change: change})
}

// truncateToPage truncates parts to one page of events, plus one event to show that there are more.
func (s *search) truncateToPage(parts []part) []part {
	if len(parts) <= s.limit+1 {
		return parts
	}
	slices.SortFunc(parts, func(a, b part) int { return s.compare(a.Position, b.Position) })
	return slices.Clone(parts[:s.limit+1])
}

// addChain adds a part for each relevant segment of the named chain.
func (s *search) addChain(name string) (Kept, error) {
	spans, err := auditstore.Spans(filepath.Join(s.dir, name))
	if err != nil || len(spans) == 0 {
		return Kept{Chain: name}, err
	}
	slack := clockSlack.Microseconds()
	for i, span := range spans {
		from, to := span.First.From-slack, int64(math.MaxInt64)
		if i+1 < len(spans) && spans[i+1].First.Number > 0 {
			to = spans[i+1].First.From + slack
		}
		if s.wanted(from, to) && (s.Chain == "" || s.Chain == auditstore.Changes || s.Chain == name) {
			s.parts = append(s.parts, part{Position: s.first(from, to), open: func() ([]part, error) { return s.segment(name, span) }})
		}
	}
	last, err := auditstore.Last(spans)
	return Kept{Chain: name, First: max(spans[0].First.Number, 1), Last: last.Number, To: last.To}, err
}

// segment opens a segment and returns a part for each batch that could match.
func (s *search) segment(chain string, span auditstore.Span) ([]part, error) {
	segment, err := s.disk.OpenSegment(span.Path, func(h *auditstore.Head) bool {
		return s.wanted(h.From, h.To) && s.mayMatchBlock(h)
	})
	if err != nil {
		return nil, err
	}
	if len(segment.Spots) == 0 {
		return nil, errors.Join(segment.Err, segment.Close())
	}
	s.opened[segment] = len(segment.Batches)
	indexed, filter := s.index.of(span), s.keyMatcher()
	parts := make([]part, 0, len(segment.Batches))
	for _, b := range segment.Batches {
		parts = append(parts, part{Position: s.first(b.From, b.To), of: segment, open: func() (found []part, _ error) {
			segment.ReadBatch(b, func(stored []byte, read blockReader) {
				if entries, keys, ok := s.index.load(indexed, b, stored, read); !ok || filter.mayMatch(entries, keys) {
					found = s.batch(chain, b, read)
				}
			})
			return found, nil
		}})
	}
	return parts, segment.Err
}

// batch returns the matching events in b. It can run concurrently with other calls to batch.
func (s *search) batch(chain string, b *auditstore.Batch, read blockReader) (parts []part) {
	for _, spot := range b.Spots {
		found, err := s.block(chain, read, spot)
		if parts = append(parts, found...); err != nil { // only a page that reaches the block reports the error
			parts = append(parts, part{Position: s.first(spot.From, spot.To), open: func() ([]part, error) { return nil, err }})
		}
	}
	return parts
}

// block returns the matching events in a block.
func (s *search) block(chain string, read blockReader, spot auditstore.Spot) ([]part, error) {
	b, err := read(spot)
	if err != nil {
		return nil, err
	}
	var parts []part
	for row, err := range b.Read(s.mayMatch) {
		if err != nil {
			return s.truncateToPage(parts), err
		}
		parts = s.add(parts, RowOf(chain, &row), changeIn(&row))
	}
	return s.truncateToPage(parts), nil
}

// addChanges adds the change events in the replicated state. view must stay open until the search
// ends.
func (s *search) addChanges(view *fsm.View) error {
	ranges, err := view.ChangeNumbers(0)
	for i := 0; err == nil && i < len(ranges); i++ {
		err = s.addChangeRange(view, ranges[i])
	}
	return err
}

func (s *search) addChangeRange(view *fsm.View, numbers record.Range) error {
	for first := numbers.First; first <= numbers.Last; first += changesAtOnce {
		last := min(first+changesAtOnce-1, numbers.Last)
		oldest, err := view.Change(0, first)
		if err != nil {
			return err
		}
		newest, err := view.Change(0, last)
		if err != nil {
			return err
		}
		from := oldest.Date().Time().UnixMicro()
		to := newest.Date().Time().UnixMicro()
		if oldest.Offset != newest.Offset { // the clocks were set, so the dates in between can have any order
			from = 0
			to = math.MaxInt64
		}
		if s.wanted(from, to) {
			s.parts = append(s.parts, part{Position: s.first(from, to), open: func() ([]part, error) { return s.changes(view, first, last) }})
		}
	}
	return nil
}

func (s *search) changes(view *fsm.View, first, last uint64) ([]part, error) {
	var parts []part
	for change, err := range view.Changes(0, first-1) {
		if err != nil {
			return parts, err
		}
		if change.Number > last {
			break
		}
		if change.Erased == nil && s.match(new(rowWithoutValues(&change))) {
			parts = s.add(parts, RowOfChange(&change), &change)
		}
	}
	return parts, nil
}
