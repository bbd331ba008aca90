package transcripts

import (
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// aboutCaches are the sentences that say what may be given again.
var aboutCaches = []sentence{
	form(`(tool|resource|lists) (?:(\S+) )?of (\S+) (?:is|are) cached for (\S+)( for everybody)?`, func(s *stage, part []string) error {
		ttl, err := time.ParseDuration(part[4])
		if err != nil {
			return err
		}
		s.cluster.Announce()
		view, err := s.cluster.View()
		if err != nil {
			return err
		}
		defer view.Close()
		u, err := view.Upstream(0, part[3])
		if err != nil {
			return err
		}
		u.Cache = append(u.Cache, record.CacheRule{What: part[1], Name: part[2], TTL: uint64(ttl.Milliseconds()), Public: part[5] != ""})
		return s.order(&fsm.PutUpstream{Upstream: u, IfRevision: u.Revision})
	}),
}
