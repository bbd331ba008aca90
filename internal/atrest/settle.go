package atrest

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/seal"
)

// Did is told how many more bytes were looked at, and how many of them were written anew. It keeps the
// pace, so no lock may be held; an error ends the work.
type Did = func(examined, written int64) error

// A Tally is told of bytes that are sealed by the key of piece, of which the beginning will do; nil: they are plain.
type Tally = func(piece []byte, bytes int64)

// Measure is about how many bytes the parts have under each data key; the zero id has the plain ones.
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

// A Part is something in the data directory that is sealed by the data keys.
type Part struct {
	// Measure tells about how many bytes there are, and under which keys. It reads little.
	Measure func(Tally)
	// Reseal writes anew what is not as the Store would write it now. After nil, no such thing is left.
	Reseal func(Did) error
}

// Settle brings all parts to the mode and the current key, writing at most bytesPerSecond, and then gives
// up former keys. The parts are all that there is. It returns at once if nothing is to be done. In the
// mode Decrypt, Remove is left to do.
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
		return pause(ctx, time.Duration(float64(written)/float64(bytesPerSecond)*float64(time.Second)))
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
	return s.saveLater(set)
}

func pause(ctx context.Context, d time.Duration) error {
	if d == 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
