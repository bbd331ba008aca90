package hometar

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"syscall"
	"time"
)

// A Summary describes a home at one time.
type Summary struct {
	Size

	// Changed is the time of the latest change to a file or link.
	Changed time.Time

	fingerprint [sha256.Size]byte
}

// Fingerprint returns a value that changes whenever the system records a change to the contents of the home. It
// differs between two copies.
func (s *Summary) Fingerprint() string { return hex.EncodeToString(s.fingerprint[:]) }

// record adds e to the fingerprint, regardless of the order of entries. It omits the times of a directory, which a
// temporary file changes.
func (s *Summary) record(e entry) {
	facts := fmt.Appendf(nil, "%s\x00%d", e.path, e.info.Mode())
	if !e.info.IsDir() {
		stat := e.info.Sys().(*syscall.Stat_t)
		changed := changeTime(stat)
		if changed.After(s.Changed) {
			s.Changed = changed
		}
		if e.info.Mode()&0o400 == 0 { // entry.open changes the time
			changed = time.Time{}
		}
		facts = fmt.Appendf(facts, " %d %d %d %d", stat.Ino, stat.Size, e.info.ModTime().UnixNano(), changed.UnixNano())
	}
	sum := sha256.Sum256(facts)
	subtle.XORBytes(s.fingerprint[:], s.fingerprint[:], sum[:])
}

// Survey describes a home without opening its files. It returns a fault.TooLarge error as soon as it finds that the
// home exceeds a limit.
func Survey(ctx context.Context, dirs Dirs) (Summary, error) {
	var summary Summary
	size, err := walk(ctx, dirs, func(e entry) error {
		summary.record(e)
		return nil
	})
	summary.Size = size
	return summary, withoutName(err)
}
