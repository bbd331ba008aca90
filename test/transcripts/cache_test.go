package transcripts

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/cache"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// aboutCaches are the sentences that say what may be given again.
var aboutCaches = []sentence{
	form(`(tool|resource|lists) (?:(\S+) )?of (\S+) (?:is|are) cached for (\S+)( for everybody)?`, func(s *stage, part []string) error {
		ttl, err := time.ParseDuration(part[4])
		if err != nil {
			return err
		}
		u, err := s.leader.lookup(part[3])
		if err != nil {
			return err
		}
		u.Cache = append(u.Cache, record.CacheRule{What: part[1], Name: part[2], TTL: uint64(ttl.Milliseconds()), Public: part[5] != ""})
		return s.order(&fsm.PutUpstream{Upstream: u, IfRevision: u.Revision})
	}),
}

// newCache makes the cache of a node, in memory.
func (n *node) newCache(replica *cluster.Node) *cache.Cache {
	return cache.New(cache.Config{
		Options: cache.Options{Memory: 1 << 20}, Self: replica.Name, Peers: replica, Lookup: n.lookup,
		Members: func() []string {
			n.s.mu.Lock()
			defer n.s.mu.Unlock()
			if n.s.leader == nil { // not all have started
				return nil
			}
			return []string{"n1", "n2", "n3"}
		},
	})
}
