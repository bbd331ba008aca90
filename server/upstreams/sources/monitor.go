package sources

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Alarm is raised on the leader while an enabled upstream has a deprecated, deleted or altered version.
const Alarm = "upstream_origin"

const (
	checkInterval = 24 * time.Hour
	scanInterval  = 10 * time.Minute // a timer for the next check would be late after a laptop has slept
	roundTimeout  = time.Minute      // Monitor then reports its findings
	unchecked     = "unchecked"
)

// Changed wakes Monitor. It does not block.
func (s *Sources) Changed(changes []fsm.Change) {
	if slices.ContainsFunc(changes, func(c fsm.Change) bool {
		return c.Kind == fsm.ChangedUpstream || c.Kind == fsm.ChangedOriginCheck || c.Kind == fsm.ChangedAll
	}) {
		wait.Wake(s.changed)
	}
}

// Monitor checks each origin once a day, and maintains the alarm and the metric, until ctx is done. The
// schedule is replicated, so an election causes no requests.
func (s *Sources) Monitor(ctx context.Context, _ raftnode.Term) error {
	defer s.alarms.Clear(Alarm)
	defer s.origins.Reset()
	for scans := rate.NewLimiter(rate.Every(time.Second), 1); scans.Wait(ctx) == nil; {
		if err := s.round(ctx); err != nil && ctx.Err() == nil {
			return err
		}
		_ = wait.SleepOr(ctx, scanInterval, s.changed)
	}
	return nil
}

func (s *Sources) round(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	active, err := s.load(ctx, func(t *Tracked) bool { return !t.Disabled })
	if err != nil {
		return err
	}
	s.report(active)
	if len(active) > 0 {
		_, err = s.Check(ctx, isDue)
	}
	return err
}

// isDue also handles an attempt in the future, which a node with a wrong clock has recorded.
func isDue(t *Tracked) bool {
	return !t.Disabled && time.Since(t.Attempted.Time()).Abs() >= checkInterval
}

func (s *Sources) report(active []Tracked) {
	counts, withdrawn := make(map[string]float64), 0
	for _, t := range active {
		counts[cmp.Or(t.Status, unchecked)]++
		if t.Withdrawn() {
			withdrawn++
		}
	}
	for _, status := range []string{record.OriginCurrent, record.OriginOutdated, record.OriginDeprecated, record.OriginDeleted, record.OriginAltered, unchecked} {
		s.origins.WithLabelValues(status).Set(counts[status])
	}
	if withdrawn == 0 {
		s.alarms.Clear(Alarm)
		return
	}
	// The message has no names, because its readers may not be allowed to see the upstreams.
	s.alarms.Raise(Alarm, fmt.Sprintf("upstreams with a deprecated, deleted or altered version: %d; to list them, run: mcpraft upstreams outdated", withdrawn))
}
