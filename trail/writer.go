package trail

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
)

// A Writer makes a chain longer: that of this node by rows, or the copy of another one by blocks.
// Append may run beside the other methods, of which one runs at a time.
type Writer struct {
	disk  Disk
	dir   string
	chain Chain

	files   sync.Mutex // the segments
	head    Head       // of the newest block
	segment *os.File   // nil: none is open
	size    int64

	keeping sync.Mutex // Trim and Erase: what happens to old segments

	rows       sync.Mutex // what is in no block yet
	pending    [][]byte
	bytes      int
	next       uint64     // number of the next row
	distrusted uint64     // rows before this one may not be on the disk, whatever it says from now on
	journals   []*journal // those that have rows of pending, oldest first
	writing    bool       // the last of them takes rows
	buf        []byte
}

// Open goes on with the chain in dir, or begins it. Rows that were appended and not sealed are
// part of the next block.
func (d Disk) Open(dir string, chain Chain) (*Writer, error) {
	if err := record.ValidChain(chain.Name); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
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

// removeUnfinished removes what an interrupted Erase or Reseal has left.
func (w *Writer) removeUnfinished() error {
	entries, err := os.ReadDir(w.dir)
	for _, e := range entries {
		if err == nil && strings.HasSuffix(e.Name(), newSuffix) {
			err = os.Remove(filepath.Join(w.dir, e.Name()))
		}
	}
	return err
}

// findHead looks for the newest block. What follows it in its segment was being written when the
// process ended, and is cut off. What is damaged before it stays as it is.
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

// findHeadIn looks for the newest block in a segment; false: it has none, as the process ended when it
// was begun. The next block is written over it.
func (w *Writer) findHeadIn(path string) (found bool, err error) {
	s, err := openSegment(path)
	if s == nil {
		return false, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	if err == nil && !s.cut && s.chain != w.chain {
		return false, fault.New(fault.Conflict, "%s is of chain %s of cluster %v, not of %s of %v", path, s.chain.Name, s.chain.Cluster, w.chain.Name, w.chain.Cluster).
			WithHint("move the folder away; the node begins a new chain")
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
		if w.head.Number == 0 && s.former.Number > 0 { // a copy that did not begin with the first block
			w.head = s.former
		}
		return false, nil
	}
	if end < s.size {
		return true, os.Truncate(path, end)
	}
	return true, nil
}

// Head is that of the newest block. Without one its number is 0.
func (w *Writer) Head() Head {
	w.files.Lock()
	defer w.files.Unlock()
	return w.head
}

// Waiting is how many rows, and bytes of them, are in no block yet.
func (w *Writer) Waiting() (rows, bytes int) {
	w.rows.Lock()
	defer w.rows.Unlock()
	return len(w.pending), w.bytes
}

// Seal makes blocks of the rows that wait, as a rule one. What it returns survives a power failure;
// after an error the other rows wait on.
func (w *Writer) Seal() (blocks []*Block, err error) {
	w.files.Lock()
	defer w.files.Unlock()
	for rows := w.cut(); len(rows) > 0; {
		n := fitting(rows)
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

// fitting is how many of rows have room in one block.
func fitting(rows [][]byte) int {
	size := 0
	for i, row := range rows {
		if size += len(row); i == MaxBlockRows || size > MaxBlockBytes {
			return i
		}
	}
	return len(rows)
}

// Put adds a block of the chain, which this node does not write itself. A copy may begin with any.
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

// write adds b to the newest segment, and syncs it. After an error nothing of it is there, or it is
// written over.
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

// dayOf is the day of a time in µs: each has segments of its own.
func dayOf(at int64) int64 { return at / int64(24*time.Hour/time.Microsecond) }

// openSegment goes on with the newest segment if it is of this day and has room, else begins one
// with b. One of that name has no block: it was begun, and then the disk was full or the process ended.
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
		err = syncDir(w.dir)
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

// Close leaves rows that wait to the next Open.
func (w *Writer) Close() error {
	w.files.Lock()
	defer w.files.Unlock()
	w.rows.Lock()
	defer w.rows.Unlock()
	return errors.Join(w.closeSegment(), w.closeJournals())
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
