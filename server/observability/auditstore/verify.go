package auditstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"path/filepath"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// MaxFindings is the maximum number of findings in a Report.
const MaxFindings = 100

// A Report is the result of verifying one directory.
type Report struct {
	First    Head // header of the oldest block
	Last     Head // header of the latest block
	Blocks   uint64
	Rows     uint64
	Erased   uint64 // number of events of which only the hash remains
	Findings []Finding
	More     uint64         // number of findings beyond MaxFindings
	Absent   []record.Range // the blocks that Findings report as missing
}

// A Finding describes a place where the chain differs from what was written.
type Finding struct {
	File  string // segment file name; "" if the finding concerns missing data
	Block uint64 // first affected block; 0 if unknown
	Row   uint64 // first modified event; 0 if unknown without a copy to compare
	What  string
}

// A Place is a directory that holds the segments of a chain.
type Place struct {
	Disk Disk
	Dir  string
	Copy bool // a replica of another node's chain, which may start later and end earlier
}

// Verify reads the whole chain in dir and checks it against anchors, which are previously recorded
// heads of the chain. It returns an error only if reading fails. Integrity problems are listed in
// the Report.
func (d Disk) Verify(dir string, chain Chain, anchors []record.AuditHead) (*Report, error) {
	reports, _, err := Compare(chain, anchors, Place{Disk: d, Dir: dir})
	if err != nil {
		return nil, err
	}
	return reports[0], nil
}

// Compare is like Verify for a chain and its copies, which let it identify the modified event. It
// returns a report for each place. If all places are copies, missing describes the blocks that none
// of them has.
func Compare(chain Chain, anchors []record.AuditHead, places ...Place) (reports []*Report, missing []string, err error) {
	return CompareExcept(chain, anchors, nil, places...)
}

// CompareExcept is like Compare, but does not report the absence of the blocks in lost, which are
// known to be missing.
func CompareExcept(chain Chain, anchors []record.AuditHead, lost []record.Range, places ...Place) (reports []*Report, missing []string, err error) {
	c := comparison{chain: chain, lost: lost, known: make(map[uint64]record.Hash)}
	for _, a := range anchors {
		c.known[a.Block] = a.Hash
		if a.Floor > 1 && !a.Former.IsZero() {
			c.known[a.Floor-1] = a.Former
		}
		c.floor, c.newest = max(c.floor, a.Floor, 1), max(c.newest, a.Block)
	}
	only := true
	for _, p := range places {
		s := &side{Place: p, comparison: &c}
		next, stop := iter.Pull(p.Disk.steps(p.Dir, chain))
		defer stop()
		s.steps = next
		c.sides, reports = append(c.sides, s), append(reports, &s.report)
		only = only && p.Copy
		s.advance()
	}
	c.run()
	for _, s := range c.sides {
		if s.err != nil {
			return nil, nil, s.err
		}
		if !s.Copy {
			s.ends()
		}
	}
	if only {
		missing = c.missing()
	}
	return reports, missing, nil
}

// A comparison reads all places in lockstep, so it holds only one block per place in memory. For
// each block number, it verifies each place's block, picks the most trustworthy version and reports
// the places that differ from it.
type comparison struct {
	chain  Chain
	known  map[uint64]record.Hash // anchored hashes, by block number
	floor  uint64                 // oldest block that must exist; 0 if there are no anchors
	newest uint64                 // latest anchored block
	lost   []record.Range         // blocks whose absence is not reported
	sides  []*side
	last   uint64 // last block compared; 0 if none
	gaps   []gap  // earlier blocks that no place has
}

// A gap is a range of consecutive missing blocks.
type gap struct{ from, to uint64 }

func (g gap) String() string {
	if g.from == g.to {
		return fmt.Sprintf("block %d is", g.from)
	}
	return fmt.Sprintf("blocks %d to %d are", g.from, g.to)
}

// run compares all places from the start of the chain to the end.
func (c *comparison) run() {
	for {
		number := uint64(math.MaxUint64)
		for _, s := range c.sides {
			if s.block != nil {
				number = min(number, s.block.Number)
			}
		}
		if number == math.MaxUint64 {
			return
		}
		if c.last > 0 && number > c.last+1 {
			c.gaps = append(c.gaps, gap{c.last + 1, number - 1})
		}
		c.last = number
		var here []*side
		for _, s := range c.sides {
			if s.block != nil && s.block.Number == number {
				here = append(here, s)
			}
		}
		compare(here)
		for _, s := range here {
			s.advance()
		}
	}
}

// missing describes the blocks that should exist but are in none of the places.
func (c *comparison) missing() (list []string) {
	gaps := c.gaps
	first := c.newest + 1
	for _, s := range c.sides {
		if s.report.Blocks > 0 {
			first = min(first, s.report.First.Number)
		}
	}
	if c.floor > 0 && c.floor < first {
		gaps = append([]gap{{c.floor, first - 1}}, gaps...)
	}
	if c.last > 0 && c.last < c.newest {
		gaps = append(gaps, gap{c.last + 1, c.newest})
	}
	for _, g := range gaps {
		list = append(list, fmt.Sprintf("chain %s: %v missing from all copies", c.chain.Name, g))
	}
	return list
}

// compare compares the versions of one block in the given places. The correct version is one that
// matches its hash. If several do, it is the version whose chain stays consistent the longest.
func compare(here []*side) {
	var best *side
	for _, s := range here {
		s.check(here[0])
		if s.blockErr == nil && (best == nil || s.block.Hash != best.block.Hash && s.firstInvalidBlock() > best.firstInvalidBlock()) {
			best = s
		}
	}
	for _, s := range here {
		s.checkAnchor()
		switch {
		case best == nil:
			s.find(s.block.Number, 0, "%v", s.blockErr)
		case s.blockErr != nil:
			s.altered(best)
		case s.block.Hash == best.block.Hash:
			s.diverged = false
		case !s.diverged: // report a divergence once, not for every later block
			s.diverged = true
			s.altered(best)
		}
	}
}

// A side is the state of one place during a comparison.
type side struct {
	Place
	*comparison
	report Report
	steps  func() (step, bool)
	err    error // error that stopped the reading

	file           string
	block          *Block // current block; nil at the end
	erased         uint64 // number of erased events in block
	blockErr       error  // result of checking block in isolation
	former         *Head  // header of the previous block; nil if unknown
	damaged        bool   // corruption was found since the previous block
	diverged       bool   // the history has diverged from a more trustworthy place
	anchorMismatch bool   // the history has diverged from the anchors
}

func (s *side) find(block, row uint64, format string, args ...any) {
	if len(s.report.Findings) == MaxFindings {
		s.report.More++
		return
	}
	s.report.Findings = append(s.report.Findings, Finding{s.file, block, row, fmt.Sprintf(format, args...)})
}

// reportMissing reports the blocks of g as missing, except those that are known to be lost.
func (s *side) reportMissing(g gap, detail string) {
	for _, r := range (record.Range{First: g.from, Last: g.to}).Without(s.lost...) {
		if len(s.report.Findings) < MaxFindings {
			s.report.Absent = append(s.report.Absent, r)
		}
		s.find(r.First, 0, "%v missing%s", gap{r.First, r.Last}, detail)
	}
}

// advance moves to the next block that is in sequence.
func (s *side) advance() {
	if s.block != nil {
		s.former, s.block = &s.block.Head, nil
	}
	for s.block == nil {
		next, ok := s.steps()
		if !ok {
			return
		}
		s.file = next.file
		switch {
		case next.removed:
			s.former = nil
		case next.err == nil:
			s.take(next.block)
		case fault.Of(next.err) == fault.Integrity, fault.Of(next.err) == fault.Unsupported: // the format field itself may have been modified
			s.find(s.expected(next.file), 0, "at block %d, %s", s.expected(next.file), strings.TrimPrefix(next.err.Error(), next.file+", "))
			s.damaged = true
		default:
			s.err = next.err
			return
		}
	}
}

// expected returns the number of the block that should come next in file.
func (s *side) expected(file string) uint64 {
	if s.former != nil {
		return s.former.Number + 1
	}
	return numberOf(file)
}

// take makes b the current block if its number is higher than the previous block's.
func (s *side) take(b *Block) {
	r := &s.report
	switch {
	case s.former == nil:
		if b.Number == 1 && (b.Former != s.chain.hash() || b.First != 1) {
			s.find(1, 0, "the first block does not belong to chain %s", s.chain.Name)
		}
	case b.Number <= s.former.Number:
		s.find(b.Number, 0, "block %d is out of order after block %d", b.Number, s.former.Number)
		return
	case b.Number > s.former.Number+1:
		if !s.damaged {
			s.reportMissing(gap{s.former.Number + 1, b.Number - 1}, "")
		}
	default:
		if err := b.follows(s.former); err != nil {
			s.find(b.Number, 0, "%v", err)
		}
	}
	if r.Blocks == 0 {
		r.First = b.Head
	}
	r.Last, r.Blocks, r.Rows = b.Head, r.Blocks+1, r.Rows+b.Rows
	s.block, s.damaged = b, false
}

// check verifies the current block in isolation. It reuses the result of other if the bytes are
// identical.
func (s *side) check(other *side) {
	if s != other && string(s.block.raw) == string(other.block.raw) {
		s.erased, s.blockErr = other.erased, other.blockErr
	} else {
		s.erased, s.blockErr = s.block.Check()
	}
	s.report.Erased += s.erased
}

// checkAnchor compares the current block with its anchor, if any.
func (s *side) checkAnchor() {
	hash, ok := s.known[s.block.Number]
	if !ok {
		return
	}
	if hash != s.block.Hash && !s.anchorMismatch {
		s.find(s.block.Number, 0, "%v does not match the recorded hash: this block or an earlier block was rewritten", s.block)
	}
	s.anchorMismatch = hash != s.block.Hash
}

// altered reports how the current block differs from the correct version in right.
func (s *side) altered(right *side) {
	row := firstDifference(s.block, right.block)
	switch {
	case s.blockErr != nil && row == 0:
		s.find(s.block.Number, 0, "%v", s.blockErr)
	case s.blockErr != nil:
		s.find(s.block.Number, row, "event %d was altered: %s has the original", row, right.Dir)
	case s.firstInvalidBlock() == right.firstInvalidBlock():
		s.find(s.block.Number, row, "starting at %v, the chain differs from the copy in %s; a recorded chain head is needed to determine which is correct", s.block, right.Dir)
	default:
		s.find(s.block.Number, row, "%v was rewritten: %s has the original", s.block, right.Dir)
	}
}

// firstDifference returns the number of the first event that differs between a and b, or 0 if none
// does.
func firstDifference(a, b *Block) uint64 {
	var hashes []record.Hash
	for e, err := range b.entries() {
		if err != nil {
			return 0
		}
		hashes = append(hashes, e.sum())
	}
	row := b.First
	for e, err := range a.entries() {
		if err != nil || len(hashes) == 0 || e.sum() != hashes[0] {
			return row
		}
		hashes, row = hashes[1:], row+1
	}
	if len(hashes) > 0 {
		return row
	}
	return 0
}

// firstInvalidBlock returns the number of the first block, starting at the current block, at which
// this place's chain is broken or contradicts an anchor. It returns math.MaxUint64 if there is no
// such block.
func (s *side) firstInvalidBlock() uint64 {
	former := Head{Number: s.block.Number - 1, Hash: s.block.Former}
	broken := uint64(math.MaxUint64)
	for range s.Disk.Blocks(s.Dir, func(h *Head) bool {
		if broken == math.MaxUint64 && h.Number == former.Number+1 {
			if hash, ok := s.known[h.Number]; h.Former != former.Hash || ok && hash != h.Hash {
				broken = h.Number
			}
			former = *h
		}
		return false
	}) { // corruption is reported elsewhere
	}
	return broken
}

// ends reports the blocks that are missing before the first block and after the last.
func (s *side) ends() {
	s.file = ""
	from, to, whose := s.floor, s.newest, "they were recorded, and retention had not removed them"
	for _, other := range s.sides {
		if last := other.report.Last.Number; other != s && last > to && last > s.newestNow() {
			to, whose = last, other.Dir+" has them"
			if from == 0 {
				from = other.report.First.Number
			}
		}
	}
	r := &s.report
	if r.Blocks == 0 {
		if from > 0 && from <= to {
			s.reportMissing(gap{from, to}, ": "+whose)
		}
		return
	}
	if s.floor > 0 && r.First.Number > s.floor {
		s.reportMissing(gap{s.floor, r.First.Number - 1}, ": they were recorded, and retention had not removed them")
	}
	if r.Last.Number < to {
		s.reportMissing(gap{r.Last.Number + 1, to}, " at the end: "+whose)
	}
}

// newestNow returns the number of the latest block, which may have been written since the place was
// read.
func (s *side) newestNow() (number uint64) {
	for range s.Disk.Blocks(s.Dir, func(h *Head) bool {
		number = max(number, h.Number)
		return false
	}) { // corruption is reported elsewhere
	}
	return number
}

// A step is the next item read from a directory: a block or an error.
type step struct {
	file    string
	block   *Block
	err     error
	removed bool // retention just removed the segment
}

// steps yields the blocks and errors in dir.
func (d Disk) steps(dir string, chain Chain) iter.Seq[step] {
	return func(yield func(step) bool) {
		paths, err := segmentsOf(dir)
		if err != nil {
			yield(step{err: err})
			return
		}
		for i, path := range paths {
			if !d.stepsIn(path, chain, i == len(paths)-1, yield) {
				return
			}
		}
		lost, _ := filepath.Glob(filepath.Join(dir, "*"+lostSuffix)) // the pattern is valid
		for _, path := range lost {
			if !yield(step{file: filepath.Base(path), err: damaged("these events are not in a block: the preceding events were missing when the node started")}) {
				return
			}
		}
	}
}

// stepsIn yields the steps of one segment. It returns false if the iteration should stop.
func (d Disk) stepsIn(path string, chain Chain, newest bool, yield func(step) bool) bool {
	file := filepath.Base(path)
	s, err := openSegment(path)
	if errors.Is(err, fs.ErrNotExist) {
		return yield(step{file: file, removed: true})
	}
	if s != nil {
		defer func() { _ = s.close() }() // read-only
	}
	if err == nil && s.truncated {
		return newest || yield(step{file: file, err: damaged("it is truncated in its header")})
	}
	first := err == nil
	switch {
	case err == nil && s.chain != chain:
		return yield(step{file: file, err: damaged("it belongs to chain %s of cluster %v, not chain %s of cluster %v", s.chain.Name, s.chain.Cluster, chain.Name, chain.Cluster)})
	case err == nil && numberOf(file) != s.former.Number+1:
		err = damaged("its name indicates first block %d, but its header has %d", numberOf(file), s.former.Number+1)
	}
	if err != nil && (!yield(step{file: file, err: err}) || s == nil) {
		return false
	}
	for {
		b, err := s.nextOpened(d, nil)
		if errors.Is(err, io.EOF) {
			break
		}
		if first && err == nil && b.follows(&s.former) != nil && !yield(step{file: file, err: damaged("its header does not match its first block, %v", b)}) {
			return false
		}
		first = false
		if !yield(step{file: file, block: b, err: err}) {
			return false
		}
	}
	return !s.truncated || newest || yield(step{file: file, err: damaged("it is truncated in the middle of a block")})
}
