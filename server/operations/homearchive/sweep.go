package homearchive

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/snapshot"
)

const (
	// recordingTime is the longest time between the upload of an archive and its record, including the difference
	// between the clocks of the destination and the cluster.
	recordingTime = 24 * time.Hour

	// maxReleased limits the archives that a sweep deletes regardless of their age.
	maxReleased = 1 << 19

	concurrentDeletes = 8
)

// A Period is a range of dates. A zero Until means that it has no end.
type Period struct{ From, Until time.Time }

// A Sweep deletes the archives that nothing needs. Declare all needs first, and then call Run. It leaves objects with
// unknown names alone. Its memory does not exceed about 40 MiB.
type Sweep struct {
	objects  Objects
	neededBy NeededBy
	needed   NameFilter
	released map[record.ID]struct{}
	periods  []Period
	unknown  time.Time // see RetainEarlier
}

// NewSweep returns a Sweep that retains only the archives that can still be recorded after now, and those that other
// timelines need.
func (o Objects) NewSweep(now time.Time, neededBy NeededBy) *Sweep {
	return &Sweep{objects: o, neededBy: neededBy, released: make(map[record.ID]struct{}), periods: []Period{{From: now}}}
}

// Retain retains the archives in list, and the discard markers of their owners.
func (s *Sweep) Retain(list snapshot.HomeArchives) error {
	for archive, err := range list {
		if err != nil {
			return err
		}
		s.needed.Add(archive.Name)
		s.needed.Add(path.Dir(archive.Name))
	}
	return nil
}

// RetainRecorded retains the archives that can have been recorded during period.
func (s *Sweep) RetainRecorded(period Period) { s.periods = append(s.periods, period) }

// RetainEarlier retains every archive that a state from the given time can name.
func (s *Sweep) RetainEarlier(taken time.Time) {
	if limit := taken.Add(recordingTime); limit.After(s.unknown) {
		s.unknown = limit
	}
}

// Release declares that the archives in list were recorded before every period of RetainRecorded. Unless Retain or
// RetainEarlier needs them, they are deleted regardless of their age. Call it after those methods.
func (s *Sweep) Release(list snapshot.HomeArchives) error {
	for archive, err := range list {
		if err != nil {
			return err
		}
		if len(s.released) == maxReleased {
			return nil
		}
		ref, ok := ParseRef(archive.Name)
		if ok && !s.needed.MayHave(archive.Name) {
			s.released[ref.ID] = struct{}{}
		}
	}
	return nil
}

// Swept counts the archives that a Sweep has deleted.
type Swept struct {
	Archives int
	Bytes    int64
}

// Count returns what Run would delete.
func (s *Sweep) Count(ctx context.Context) (Swept, error) {
	var swept Swept
	for object, err := range s.objects.Store.List(ctx, s.objects.prefix(), "") {
		if err != nil {
			return Swept{}, err
		}
		if s.archiveExpired(object) {
			swept.Archives++
			swept.Bytes += object.Size
		}
	}
	return swept, nil
}

// Run deletes the archives and the discard markers that nothing needs. It stops at the first error.
func (s *Sweep) Run(ctx context.Context) (Swept, error) {
	swept, err := s.deleteAll(ctx, s.objects.prefix(), s.archiveExpired)
	if err != nil {
		return swept, err
	}
	_, err = s.deleteAll(ctx, s.objects.markerPrefix(), s.markerExpired)
	return swept, err
}

func (s *Sweep) deleteAll(ctx context.Context, prefix string, expired func(blob.Info) bool) (Swept, error) {
	var swept Swept
	var counting sync.Mutex
	var listErr error
	deletes, ctx := errgroup.WithContext(ctx)
	deletes.SetLimit(concurrentDeletes)
	for object, err := range s.objects.Store.List(ctx, prefix, "") {
		listErr = cmp.Or(err, ctx.Err())
		if listErr != nil {
			break
		}
		if !expired(object) {
			continue
		}
		deletes.Go(func() error {
			if err := s.objects.Store.Delete(ctx, object.Name); err != nil {
				return err
			}
			counting.Lock()
			swept.Archives++
			swept.Bytes += object.Size
			counting.Unlock()
			return failpoint.Eval("homearchive/deleted")
		})
	}
	err := deletes.Wait()
	return swept, cmp.Or(err, listErr)
}

// archiveExpired reports whether object can be deleted. If another timeline needs it, archiveExpired also retains the
// discard markers of its owner.
func (s *Sweep) archiveExpired(object blob.Info) bool {
	archive, ok := s.objects.parseListed(object)
	if !ok || s.needed.MayHave(archive.Name) || !archive.Stored.After(s.unknown) {
		return false
	}
	if len(s.neededBy(archive)) > 0 {
		s.needed.Add(path.Dir(archive.Name))
		return false
	}
	_, released := s.released[archive.ID]
	return released || !s.inPeriod(archive.Stored)
}

func (s *Sweep) markerExpired(marker blob.Info) bool {
	owner := path.Dir(strings.TrimPrefix(marker.Name, s.objects.markerPrefix()))
	allListsKnown := s.unknown.IsZero()
	return allListsKnown && !s.needed.MayHave(owner) && !s.inPeriod(marker.Modified)
}

// inPeriod reports whether an object that was stored at the given time can have been recorded in a retained period.
func (s *Sweep) inPeriod(stored time.Time) bool {
	return slices.ContainsFunc(s.periods, func(period Period) bool {
		before := stored.Before(period.From.Add(-recordingTime))
		after := !period.Until.IsZero() && stored.After(period.Until.Add(recordingTime))
		return !before && !after
	})
}
