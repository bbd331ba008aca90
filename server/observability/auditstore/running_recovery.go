package auditstore

import (
	"bytes"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

// An Unfinished is an entry that an earlier process left without an event. Row is nil for the calls that
// were only counted, or whose entries are unreadable.
type Unfinished struct {
	Entry Entry
	Row   *Row
}

// OpenRunning reads the file of running calls in dir, and modifies nothing. The caller must release each
// unfinished entry after it has appended the event. chain is the node's latest chain, which must not be open.
// spillDir is the result of SpillDir.
func (d Disk) OpenRunning(dir, chain, spillDir string) (*Running, []Unfinished) {
	r := &Running{disk: d, path: filepath.Join(dir, runningFile), err: errRunningFile}
	r.changed.L = &r.mu
	r.writer = r.writeBatches
	r.timer = time.AfterFunc(spillAfter, r.wakeWaiters)
	r.timer.Stop()
	r.image = make([]byte, slotBytes)

	file, err := readRunning(r.path)
	if err != nil {
		r.counted = 1 // Reserve reports the error if it persists
	}
	var left []Unfinished
	if file != nil {
		left = r.load(file, filepath.Join(dir, chain), chain)
	}
	for entry := Entry(runningSlots); entry > 0; entry-- {
		if int(entry)*slotBytes >= len(r.image) || isZero(slotOf(r.image, entry)) {
			r.free = append(r.free, entry)
		}
	}
	putCount(r.image, r.counted)
	nameSpill(r.image, spillDir)
	r.spill = spillOf(r.image)
	if r.counted > 0 {
		left = append(left, Unfinished{Entry: -Entry(r.counted)})
	}
	return r, left
}

// load copies the entries of file that have no event to the image, and returns them. The image covers every
// slot that is in use on disk, so that Reserve clears the other slots.
func (r *Running) load(file []byte, chainDir, chain string) []Unfinished {
	r.oldSpill = spillOf(file)
	highest := headerSlot
	for entry := range usedSlots(file) {
		highest = entry
	}
	file = withSpill(file)
	for entry := range usedSlots(file) {
		highest = max(highest, entry)
	}
	r.image = make([]byte, (int(highest)+1)*slotBytes)
	copy(r.image, slotOf(file, headerSlot))

	left, counted := r.disk.parseRunning(file)
	r.counted = counted
	left = r.disk.withoutEvents(left, chainDir, checkpointIn(file, chain))
	for _, u := range left {
		copy(slotOf(r.image, u.Entry), slotOf(file, u.Entry))
	}
	return left
}

// parseRunning returns the readable entries of file, and the number of other calls.
func (d Disk) parseRunning(file []byte) (list []Unfinished, counted uint32) {
	counted = countIn(file)
	for e, stored := range usedSlots(file) {
		if row, ok := d.decodeStored(stored); ok {
			list = append(list, Unfinished{e, &row})
		} else if !isZero(slotOf(file, e)[:4]) {
			counted++
		}
	}
	return list, counted
}

func (d Disk) decodeStored(stored []byte) (row Row, ok bool) {
	encoded, err := d.openRow(stored)
	if err == nil {
		row, err = parseRow(encoded)
	}
	return row, err == nil
}

// withoutEvents removes the entries for which the chain in dir has an event after checkpoint. Such entries
// remain if the process dies just before it releases them, or if a power failure restores an older file.
func (d Disk) withoutEvents(list []Unfinished, dir string, checkpoint uint64) []Unfinished {
	if len(list) == 0 {
		return nil
	}
	type call struct{ requestID, resource string } // the calls of a batch can share both
	events, since := make(map[call]int), int64(math.MaxInt64)
	for _, u := range list {
		since = min(since, u.Row.Time)
	}
	d.latestRows(dir, since, func(row Row) {
		if row.Number > checkpoint {
			events[call{row.Details.RequestID, row.Resource}]++
			checkpoint = row.Number // a journal can repeat the events of a block
		}
	})
	return slices.DeleteFunc(list, func(u Unfinished) bool {
		key := call{u.Row.Details.RequestID, u.Row.Resource}
		events[key]--
		return events[key] >= 0
	})
}

// latestRows calls f with the events in the last two segments and in the journals of the chain in dir. It
// skips unreadable data, and blocks that end before since.
func (d Disk) latestRows(dir string, since int64, f func(Row)) {
	paths, _ := segmentsOf(dir)
	next := func(s *segmentReader) (*Block, error) {
		return s.nextOpened(d, func(h *Head) bool { return h.To >= since })
	}
	for _, path := range paths[max(0, len(paths)-2):] {
		readSegment(path, next, func(b *Block, err error) bool {
			if err == nil {
				for row := range b.Read(nil) { // an unreadable event has the number 0
					f(row)
				}
			}
			return true
		})
	}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), journalPrefix) {
			continue
		}
		data, _ := os.ReadFile(filepath.Join(dir, e.Name()))
		for journal := bytes.NewReader(data); ; {
			stored, _ := readFramed(journal)
			row, ok := d.decodeStored(stored)
			if !ok {
				break
			}
			f(row)
		}
	}
}

// importRunning rewrites the file of running calls in to with the current settings of d. If to has no such
// file, it takes the entries in from.
func (d Disk) importRunning(from, to string) error {
	file, err := readRunning(filepath.Join(to, runningFile))
	if file == nil && err == nil {
		file, err = readRunning(filepath.Join(from, runningFile))
	}
	if file == nil {
		return err
	}
	file = withSpill(file)
	list, counted := d.parseRunning(file)
	putCount(file, counted)
	nameSpill(file, "")
	clear(file[slotBytes:])
	for _, u := range list {
		frame, err := d.appendFramed(nil, u.Row.append(nil))
		if err != nil {
			return err
		}
		copy(slotOf(file, u.Entry), frame)
	}
	if err := durable.MkdirAll(durable.OS, to, 0o700); err != nil {
		return err
	}
	return durable.Replace(filepath.Join(to, runningFile), file, durable.Options{Suffix: newSuffix})
}
