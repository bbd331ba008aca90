package auditstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// A Writer extends a chain: either this node's chain with events, or a copy of another node's chain
// with blocks. Append may run concurrently with the other methods, which must be called one at a
// time.
//
// Append writes events to a journal. Seal moves the pending events into a block, syncs it to the
// current segment, and deletes the journal.
type Writer struct {
	disk  Disk
	dir   string
	chain Chain

	files   sync.Mutex // guards the segments
	head    Head       // header of the latest block
	segment *os.File   // nil if no segment is open
	size    int64

	retentionMu sync.Mutex // serializes changes to old segments by Trim, Erase and Reseal

	rows           sync.Mutex // guards the pending events
	pending        [][]byte
	bytes          int
	next           uint64     // number of the next event
	unsyncedBefore uint64     // events before this number may not be durable, even if a later sync succeeds
	journals       []*journal // journals that hold pending events, oldest first
	writing        bool       // the last journal is open for appending
	buf            []byte
}

// Open opens the chain in dir, creating it if necessary. Events that were appended but not sealed
// become part of the next block.
func (d Disk) Open(dir string, chain Chain) (*Writer, error) {
	if err := record.ValidChain(chain.Name); err != nil {
		return nil, err
	}
	if err := durable.MkdirAll(durable.OS, dir, 0o700); err != nil {
		return nil, err
	}
	w := &Writer{disk: d, dir: dir, chain: chain, head: Head{First: 1, Hash: chain.hash()}}
	if err := w.removeUnfinished(); err != nil {
		return nil, err
	}
	if err := w.findHead(); err != nil {
		return nil, err
	}
	w.next = w.head.First + w.head.Rows
	return w, w.readJournals()
}

// removeUnfinished removes the temporary files of an interrupted Erase or Reseal.
func (w *Writer) removeUnfinished() error {
	entries, err := os.ReadDir(w.dir)
	for _, e := range entries {
		if err == nil && strings.HasSuffix(e.Name(), newSuffix) {
			err = os.Remove(filepath.Join(w.dir, e.Name()))
		}
	}
	return err
}

// findHead finds the latest block. Any data after it in its segment is a partial write from a crash
// and is truncated. Corruption before it is left unchanged.
func (w *Writer) findHead() error {
	paths, err := segmentsOf(w.dir)
	if err != nil {
		return err
	}
	for _, path := range slices.Backward(paths) {
		found, err := w.findHeadIn(path)
		if found || err != nil {
			return err
		}
	}
	return nil
}

// findHeadIn finds the latest block in a segment. It returns false if the segment has no blocks,
// which means that the process exited just after creating it. The next block overwrites such a
// segment.
func (w *Writer) findHeadIn(path string) (found bool, err error) {
	s, err := openSegment(path)
	if s == nil {
		return false, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	if err == nil && !s.truncated && s.chain != w.chain {
		return false, fault.New(fault.Conflict, "%s belongs to chain %s of cluster %v, not chain %s of cluster %v", path, s.chain.Name, s.chain.Cluster, w.chain.Name, w.chain.Cluster).
			WithHint("move the directory aside; the node then starts a new chain")
	}
	var end int64
	for {
		b, err := s.next(nil)
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			w.head, end, found = b.Head, s.offset, true
		}
	}
	if !found {
		if w.head.Number == 0 && s.former.Number > 0 { // a copy that does not start at the first block
			w.head = s.former
		}
		return false, nil
	}
	if end < s.size {
		return true, os.Truncate(path, end)
	}
	return true, nil
}

// Head returns the header of the latest block. Its Number is 0 if the chain has no blocks.
func (w *Writer) Head() Head {
	w.files.Lock()
	defer w.files.Unlock()
	return w.head
}

// Waiting returns the number and total size of the events that are not yet in a block.
func (w *Writer) Waiting() (rows, bytes int) {
	w.rows.Lock()
	defer w.rows.Unlock()
	return len(w.pending), w.bytes
}

// Seal writes the pending events as blocks, usually just one. The returned blocks survive a power
// failure. After an error, the remaining events stay pending.
func (w *Writer) Seal() (blocks []*Block, err error) {
	w.files.Lock()
	defer w.files.Unlock()
	for rows := w.takePending(); len(rows) > 0; {
		n := rowsPerBlock(rows)
		b := newBlock(w.head, rows[:n])
		if err := w.write(b); err != nil {
			return blocks, err
		}
		blocks = append(blocks, b)
		if err := w.sealed(rows[:n]); err != nil {
			return blocks, err
		}
		rows = rows[n:]
	}
	return blocks, nil
}

// rowsPerBlock returns how many of rows fit in one block.
func rowsPerBlock(rows [][]byte) int {
	size := 0
	for i, row := range rows {
		if size += len(row); i == MaxBlockRows || size > MaxBlockBytes {
			return i
		}
	}
	return len(rows)
}

// Put appends a block to a copy of another node's chain. A copy may start at any block.
func (w *Writer) Put(b *Block) error {
	w.files.Lock()
	defer w.files.Unlock()
	if w.head.Number == 0 && b.Number > 1 {
		w.head = Head{Number: b.Number - 1, First: b.First, Hash: b.Former}
	}
	if err := b.follows(&w.head); err != nil {
		return err
	}
	if _, err := b.Check(); err != nil {
		return err
	}
	return w.write(b)
}

// write appends b to the last segment and syncs it. After an error, the partial write is truncated,
// or else overwritten by the next block.
func (w *Writer) write(b *Block) error {
	if w.segment != nil && (w.size > SegmentBytes || dayOf(b.To) != dayOf(w.head.To)) {
		if err := w.closeSegment(); err != nil {
			return err
		}
	}
	if w.segment == nil {
		if err := w.openSegment(b); err != nil {
			return err
		}
	}
	stored, err := w.disk.store(b)
	if err != nil {
		return err
	}
	if _, err = w.segment.WriteAt(stored.raw, w.size); err == nil {
		err = w.segment.Sync()
	}
	if err != nil {
		return errors.Join(err, w.segment.Truncate(w.size))
	}
	w.size += int64(len(stored.raw))
	w.head = b.Head
	return nil
}

// dayOf returns the day number for a time in Unix microseconds. Each day starts a new segment.
func dayOf(at int64) int64 { return at / int64(24*time.Hour/time.Microsecond) }

// openSegment reopens the last segment if it is from the same day and has room. Otherwise it
// creates a segment that starts with b. An existing segment with that name has no blocks, because
// the disk filled up or the process exited just after creating it.
func (w *Writer) openSegment(b *Block) error {
	paths, err := segmentsOf(w.dir)
	if err != nil {
		return err
	}
	path := segmentPath(w.dir, b.Number)
	if last := len(paths) - 1; last >= 0 && paths[last] != path && dayOf(b.To) == dayOf(w.head.To) {
		info, err := os.Stat(paths[last])
		if err != nil {
			return err
		}
		if info.Size() < SegmentBytes {
			w.segment, err = os.OpenFile(paths[last], os.O_WRONLY, 0)
			w.size = info.Size()
			return err
		}
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	start := (&header{w.chain, w.head}).bytes()
	if _, err = f.Write(start); err == nil {
		err = durable.SyncDir(durable.OS, w.dir)
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	w.segment, w.size = f, int64(len(start))
	return nil
}

func (w *Writer) closeSegment() error {
	if w.segment == nil {
		return nil
	}
	err := w.segment.Close()
	w.segment = nil
	return err
}

// Close closes the files. The next Open recovers any pending events.
func (w *Writer) Close() error {
	w.files.Lock()
	defer w.files.Unlock()
	w.rows.Lock()
	defer w.rows.Unlock()
	return errors.Join(w.closeSegment(), w.closeJournals())
}
