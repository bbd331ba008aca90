package catalog

import (
	"context"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// maxChangedSlices limits sliceSizes.changed. After more changes, all slices are read again.
const maxChangedSlices = 4096

// sliceSizes caches the sizes of the stored slices, so that a listing reads only the slices that have
// changed since the previous listing. The zero value is ready for use.
type sliceSizes struct {
	changedMu sync.Mutex
	changed   map[string]bool // by fsm.Change.Key; nil means all

	mu      sync.Mutex // held while reading the replica
	bySlice map[record.SliceID]int
	byAlias map[string]int
	total   int
}

// invalidate records changes to the replica. It does not block.
func (s *sliceSizes) invalidate(change *fsm.Change) {
	s.changedMu.Lock()
	defer s.changedMu.Unlock()
	if change.Kind == fsm.ChangedAll || len(s.changed) == maxChangedSlices {
		s.changed = nil
	} else if s.changed != nil {
		s.changed[change.Key] = true
	}
}

// without returns the size of all slices except those of alias.
func (s *sliceSizes) without(ctx context.Context, replica raftnode.Replica, alias string) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.update(ctx, replica); err != nil {
		s.invalidate(&fsm.Change{Kind: fsm.ChangedAll})
		return 0, err
	}
	return s.total - s.byAlias[alias], nil
}

func (s *sliceSizes) update(ctx context.Context, replica raftnode.Replica) error {
	s.changedMu.Lock()
	changed := s.changed
	s.changed = make(map[string]bool)
	s.changedMu.Unlock()

	view, _, err := replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any}) // includes those changes
	if err != nil {
		return err
	}
	defer view.Close()
	if changed == nil {
		return s.readAll(view)
	}
	for key := range changed {
		var id record.SliceID
		id.Alias, id.Key, _ = strings.Cut(key, "\x00")
		slice, err := view.Slice(0, id)
		if err != nil && fault.Of(err) != fault.NotFound {
			return err
		}
		s.set(id, int(slice.Bytes))
	}
	return nil
}

func (s *sliceSizes) readAll(view *fsm.View) error {
	s.bySlice, s.byAlias, s.total = make(map[record.SliceID]int), make(map[string]int), 0
	for slice, err := range view.Slices(0) {
		if err != nil {
			return err
		}
		s.set(slice.ID, int(slice.Bytes))
	}
	return nil
}

func (s *sliceSizes) set(id record.SliceID, size int) {
	growth := size - s.bySlice[id]
	s.total += growth
	if s.bySlice[id] = size; size == 0 {
		delete(s.bySlice, id)
	}
	if s.byAlias[id.Alias] += growth; s.byAlias[id.Alias] == 0 {
		delete(s.byAlias, id.Alias)
	}
}
