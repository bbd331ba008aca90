package atrest

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// Did is a progress callback. It receives the number of bytes examined since the last call and how
// many of them were rewritten. It sleeps to limit the rate, so the caller must not hold a lock. An
// error stops the work.
type Did = func(examined, written int64) error

// A Tally receives a count of bytes that are sealed with the same key as piece. A prefix of the
// piece is sufficient. A nil piece means that the bytes are plaintext.
type Tally = func(piece []byte, bytes int64)

// Measure returns the approximate number of bytes that parts store under each data key. Plaintext
// is counted under the zero ID.
func Measure(parts ...Part) map[seal.KeyID]int64 {
	under := make(map[seal.KeyID]int64)
	for _, p := range parts {
		p.Measure(func(piece []byte, bytes int64) {
			var id seal.KeyID
			copy(id[:], piece)
			under[id] += bytes
		})
	}
	return under
}

// A Part is a component of the data directory that is sealed with the data keys.
type Part struct {
	// Measure reports the approximate number of bytes under each key. It reads little data.
	Measure func(Tally)
	// Reseal rewrites all data that does not match the Store's current mode and key. If it returns
	// nil, no such data remains.
	Reseal func(Did) error
}

// Settle rewrites all parts to match the mode and the current key, writing at most bytesPerSecond,
// and then drops the old keys. The parts must cover all data in the directory. Settle returns
// immediately if there is nothing to do. In Decrypt mode, the caller must call Remove afterward.
func (s *Store) Settle(ctx context.Context, bytesPerSecond int64, parts ...Part) error {
	if s.settled() {
		return nil
	}
	var total int64
	for _, bytes := range Measure(parts...) {
		total += bytes
	}
	s.done.Store(0)
	s.total.Store(total)
	defer s.done.Store(0)
	did := func(examined, written int64) error {
		s.done.Add(examined)
		if written > 0 {
			_ = wait.Sleep(ctx, time.Duration(float64(written)/float64(bytesPerSecond)*float64(time.Second)))
		}
		return ctx.Err()
	}
	for _, p := range parts {
		if err := p.Reseal(did); err != nil {
			return err
		}
	}
	if err := failpoint.Eval("atrest/settled"); err != nil || !s.Sealing() {
		return err
	}
	set := *s.set.Load()
	last := len(set.keys) - 1
	retired := slices.Concat(*s.retired.Load(), set.keys[:last])
	s.retired.Store(new(retired[max(0, len(retired)-maxKeys):]))
	set.keys, set.plain = set.keys[last:], false
	return s.saveDeferrable(set)
}
