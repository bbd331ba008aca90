package server

import (
	"math"
	"path/filepath"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/cache"
)

// buildCache creates the response cache. The cache is inactive until all nodes are upgraded,
// because older nodes do not report calls of writing tools.
func (s *dataPlane) buildCache(lookup func(alias string) (record.Upstream, error)) {
	upgraded := func() bool { return s.node.ClusterVersion() >= fsm.CacheSince }
	s.cache = cache.New(required(cache.Config{
		Options:    s.c.Cache,
		Dir:        filepath.Join(s.c.Node.Dir, "cache"),
		FS:         s.c.Node.FS,
		Keys:       s.auth.Keys(),
		Self:       s.c.Node.Node,
		Peers:      s.node,
		ListedName: s.listedName,
		Members: func() []string {
			if !upgraded() {
				return nil
			}
			status := s.node.Status()
			return slices.Concat(status.Voters, status.Replicas)
		},
		Staleness: func() time.Duration {
			if !upgraded() {
				return math.MaxInt64
			}
			return s.node.Staleness()
		},
		Lookup: lookup,
		Generation: func(alias string) uint64 {
			if listed, ok := s.catalog.Now().All.Slice(alias); ok {
				return listed.Generation
			}
			return 0
		},
		Raise:  s.node.Raise,
		Clear:  s.node.Clear,
		Logger: s.log,
	}, "Options", "FS"))
	s.registry.MustRegister(s.cache.Collector())
}
