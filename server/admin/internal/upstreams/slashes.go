package upstreams

import (
	"encoding/json"
	"slices"
	"sync"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	maxUndecided      = 20      // names for one upstream
	maxUndecidedCache = 1 << 12 // sets of operations
)

// undecidedSlashes finds the path arguments for which no one has decided whether they can contain a slash.
// It caches the result, because status lists all upstreams. The zero value is ready for use.
type undecidedSlashes struct {
	mu       sync.Mutex
	byDigest map[string][]string
}

// add sets shown.UndecidedSlashes.
func (s *undecidedSlashes) add(view *fsm.View, shown *adminapi.Upstream) error {
	if shown.OperationsDigest == "" {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	names, cached := s.byDigest[shown.OperationsDigest]
	if !cached {
		u, err := view.Upstream(0, shown.Alias)
		if err != nil {
			return err
		}
		specs, err := storedOperations(view, &u)
		if err != nil {
			return err
		}
		for _, spec := range specs {
			var o rest.Operation
			_ = json.Unmarshal(spec, &o) // it was validated
			names = append(names, o.UndecidedSlashes()...)
		}
		slices.Sort(names)
		names = slices.Compact(names)
		names = slices.Clone(names[:min(len(names), maxUndecided)])
		if s.byDigest == nil || len(s.byDigest) >= maxUndecidedCache {
			s.byDigest = map[string][]string{}
		}
		s.byDigest[shown.OperationsDigest] = names
	}
	shown.UndecidedSlashes = names
	return nil
}
