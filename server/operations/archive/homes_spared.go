package archive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

const (
	// The leader examines the spared archives again every sparedRecheck, and when an operator has declared a timeline
	// stopped. It looks for such a declaration every stopPoll.
	sparedRecheck = time.Hour
	stopPoll      = 10 * time.Second

	maxNamedTimelines = 3 // in the alarm
)

// sparedDiscards describes the discarded homes whose archives remain for other timelines. The zero value is empty.
type sparedDiscards struct {
	until record.LogTime // the discards up to this time have been examined

	homes     int
	firstDir  string
	timelines map[record.Timeline]time.Time // with their last writes; zero if unknown

	// These fields describe the first examination that has spared an archive.
	backups  snapshot.Backups
	examined time.Time
	stops    map[record.Timeline]int64
}

// add records a home whose archives, which are in dir, remain for the given timelines.
func (s *sparedDiscards) add(dir string, timelines map[record.Timeline]bool, backups snapshot.Backups, others *otherTimelines) {
	if s.homes == 0 {
		s.firstDir = dir
		s.timelines = make(map[record.Timeline]time.Time)
		s.backups = backups
		s.examined = time.Now()
		s.stops = others.stops
	}
	s.homes++
	for timeline := range timelines {
		s.timelines[timeline] = others.spans[timeline].last
	}
}

// alarm returns the message of the alarm, or "".
func (s *sparedDiscards) alarm() string {
	if s.homes == 0 {
		return ""
	}
	which := "a discarded home remain in " + s.firstDir
	if s.homes > 1 {
		which = fmt.Sprintf("%d discarded homes remain, for example in %s", s.homes, s.firstDir)
	}
	timelines := slices.SortedFunc(maps.Keys(s.timelines), wal.CompareTimelines)
	var names, commands []string
	for _, timeline := range timelines[:min(len(timelines), maxNamedTimelines)] {
		name := "timeline " + timeline.String()
		if last := s.timelines[timeline]; !last.IsZero() {
			name += " (last write " + last.UTC().Format(time.RFC3339) + ")"
		}
		names = append(names, name)
		commands = append(commands, blob.CreateCommand(s.backups.Store, stoppedPrefix(s.backups.Cluster)+timeline.String()))
	}
	return fmt.Sprintf("the archives of %s, because another cluster can need them: %s; "+
		"the leader deletes them after 7 days without such a write; "+
		"do nothing if this cluster is a copy; if every cluster named here has stopped permanently, delete them now with: %s",
		which, strings.Join(names, ", "), strings.Join(commands, " && "))
}

// await waits until wake is signaled. If the spared archives must be examined again first, it empties s and returns.
func (s *sparedDiscards) await(ctx context.Context, wake <-chan struct{}) {
	if s.homes == 0 {
		_ = wait.For(ctx, wake)
		return
	}
	poll := time.NewTicker(stopPoll)
	defer poll.Stop()
	for !s.isOutdated(ctx) {
		select {
		case <-poll.C:
		case <-wake:
			return
		case <-ctx.Done():
			return
		}
	}
	*s = sparedDiscards{}
}

func (s *sparedDiscards) isOutdated(ctx context.Context) bool {
	if time.Since(s.examined) >= sparedRecheck {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	stops, err := declaredStops(ctx, s.backups)
	return err == nil && !maps.Equal(stops, s.stops) // the next examination reports a lasting error
}
