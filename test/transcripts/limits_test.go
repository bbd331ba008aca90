package transcripts

import (
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// aboutLimits are the sentences that say how many calls get through.
var aboutLimits = []sentence{
	form(`limit (\S+) is (\d+) in (\S+)(?: with a burst of (\d+))?(?: and a wait of (\d+)s)?(?: per (.*?))?(?: on (.*?))?(?: for (.*))?`, func(s *stage, part []string) error {
		window, err := time.ParseDuration(part[3])
		if err != nil {
			return err
		}
		l := record.Limit{Name: part[1], Window: uint64(window.Milliseconds()), Algorithm: record.FixedWindow, Per: list(part[6]), Resources: list(part[7])}
		l.Limit, _ = strconv.ParseUint(part[2], 10, 64)
		if part[4] != "" {
			l.Algorithm = record.TokenBucket
			l.Burst, _ = strconv.ParseUint(part[4], 10, 64)
		}
		if seconds, err := strconv.ParseUint(part[5], 10, 64); err == nil {
			l.Wait = 1000 * seconds
		}
		for _, who := range list(part[8]) {
			l.Subjects = append(l.Subjects, subjectOf(strings.TrimSpace(who)))
		}
		view, err := s.cluster.View()
		if err != nil {
			return err
		}
		defer view.Close()
		old, _ := view.Limit(0, l.Name) // the zero one: there is none
		return s.order(&fsm.PutLimit{Limit: l, IfRevision: old.Revision})
	}),
	form(`limit (\S+) is removed`, func(s *stage, part []string) error { return s.order(&fsm.RemoveLimit{Name: part[1]}) }),
}
