package catalog

import (
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxSightings = 256              // per upstream
	reportAgain  = 10 * time.Second // the leader can miss a definition, which can also be for only one user
)

// sightings holds the times at which this node reported definitions that an upstream's listing lacks.
type sightings struct {
	mu       sync.Mutex
	reported map[Hash]time.Time
}

func (s *sightings) isDue(raw []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := sha256.Sum256(raw)
	if time.Since(s.reported[h]) < reportAgain {
		return false
	}
	if s.reported == nil || len(s.reported) == maxSightings {
		s.reported = make(map[Hash]time.Time)
	}
	s.reported[h] = time.Now()
	return true
}

// Unannounced takes an item that an upstream has listed to a client, and for which Hides is true. If the catalog
// has missed a change of the item, it returns the method of the notification that the upstream has omitted.
// The leader's next listing then decides, because lists can differ by user.
func (e *Snapshot) Unannounced(what record.PatternKind, alias, name string, raw []byte) (method string, ok bool) {
	s := e.All.slices[alias]
	if s == nil || s.verdict == nil {
		return "", false
	}
	listed := slices.ContainsFunc(AllKinds(), func(k Kind) bool {
		_, ok := s.hashedItems(itemName{k, name})
		return ok && record.PatternOf(k) == what
	})
	isChanged := listed && !e.Hides(what, alias, name, nil)
	isNewTool := !listed && what == record.PatternTool && !s.Truncated && e.Hidden(alias, name) == nil
	return listChanges[what], (isChanged || isNewTool) && s.verdict.sightings.isDue(raw)
}

var listChanges = map[record.PatternKind]string{
	record.PatternTool: mcp.ToolsListChanged, record.PatternPrompt: mcp.PromptsListChanged, record.PatternResource: mcp.ResourcesListChanged,
}
