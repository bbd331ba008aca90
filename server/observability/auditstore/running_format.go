package auditstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"iter"
	"os"
	"syscall"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// Layout of the file of running calls.
const (
	runningFile  = "running"
	runningMagic = "MCPR\x01\x00\x00\x00"
	countAt      = 8
	checkpointAt = 16
	chainAt      = 24

	headerSlot = Entry(0)

	runningSlots = 8192
	slotBytes    = 1 << 10
	runningBytes = (1 + runningSlots) * slotBytes
	maxSlotRow   = slotBytes - journalFrame - maxSealing
)

func slotOf(file []byte, e Entry) []byte { return file[int(e)*slotBytes:][:slotBytes] }

// putCount stores n with its complement.
func putCount(file []byte, n uint32) {
	binary.BigEndian.PutUint64(file[countAt:], uint64(n)<<32|uint64(^n))
	copy(file, runningMagic)
}

// countIn returns the number of calls without a slot. An unreadable header stands for one call.
func countIn(file []byte) uint32 {
	n, check := binary.BigEndian.Uint32(file[countAt:]), binary.BigEndian.Uint32(file[countAt+4:])
	switch magic := file[:countAt]; {
	case isZero(magic): // the file was just created
		return 0
	case string(magic) != runningMagic || check != ^n || n > 1<<30:
		return 1
	}
	return n
}

func putCheckpoint(file []byte, chain string, last uint64) {
	binary.BigEndian.PutUint64(file[checkpointAt:], last)
	binary.BigEndian.PutUint32(file[chainAt:], crc32.Checksum([]byte(chain), castagnoli))
}

// checkpointIn returns the checkpoint, or 0 if it belongs to another chain.
func checkpointIn(file []byte, chain string) uint64 {
	if binary.BigEndian.Uint32(file[chainAt:]) != crc32.Checksum([]byte(chain), castagnoli) {
		return 0
	}
	return binary.BigEndian.Uint64(file[checkpointAt:])
}

// appendForSlot is like append. If r does not fit in a slot, it omits the long fields that a client controls.
func (r *Row) appendForSlot(b []byte) []byte {
	short := *r
	short.Number = 1 // 0 would be encoded as sealedMark
	if b = short.append(b); len(b) <= maxSlotRow {
		return b
	}
	short.Agent, short.Details.Client, short.Details.Arguments = "", "", nil
	short.Resource = safetext.Truncate(r.Resource, slotBytes/4, "…")
	return short.append(b[:0])
}

// readRunning returns the file at path, or nil if there is no file. It pads a truncated file, and counts
// the missing part as one call.
func readRunning(path string) ([]byte, error) {
	file, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	truncated := len(file) < runningBytes && !isZero(file)
	if file = append(file, make([]byte, max(0, runningBytes-len(file)))...); truncated {
		putCount(file, countIn(file)+1)
	}
	return file, nil
}

// usedSlots yields the slots that are not all zeros, with their stored events. The event of a damaged
// or free slot is nil.
func usedSlots(file []byte) iter.Seq2[Entry, []byte] {
	return func(yield func(Entry, []byte) bool) {
		for e := Entry(1); int(e) < min(len(file), runningBytes)/slotBytes; e++ {
			if slot := slotOf(file, e); !isZero(slot) {
				if stored, _ := readFramed(bytes.NewReader(slot)); !yield(e, stored) {
					return
				}
			}
		}
	}
}

func isZero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }
