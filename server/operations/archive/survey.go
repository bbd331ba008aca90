package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/snapshot/recovery"
	"github.com/mcpraft/mcpraft/wal"
)

// A Survey is an inventory of the destination, built from object names and manifests, along with
// what the replicated state expects to be there.
type Survey struct {
	Cluster   record.ID
	Timeline  record.Timeline // the cluster's current timeline
	Now       record.LogTime  // log time of the cluster's latest entry
	Recovered record.LogTime  // when the current timeline began, or 0; see fsm.View.RecoveredAt
	Archive   record.Archive
	Chains    []wal.Chain       // ordered by timeline
	Backups   []snapshot.Backup // oldest first, including damaged backups
	Labels    []wal.Label       // ordered by timeline and index
	Named     []record.Label    // labels of the current timeline that should be in Labels
	Offsets   snapshot.Offsets
	Promise   record.LogTime // date of the start of the point-in-time recovery window
	Locked    []Locked       // backups that this node's keys cannot restore, oldest first; set by Archiver.Status
}

// Survey lists the contents of the destination. It reads the replicated state first, then lists
// segments and then backups, so that everything the state refers to is in the listings.
func (b *Backups) Survey(ctx context.Context) (*Survey, error) {
	backups, err := b.backups(ctx)
	if err != nil {
		return nil, err
	}
	s := &Survey{Cluster: backups.Cluster, Promise: record.LogTimeAt(time.Now().Add(-b.current().History))}
	s.Offsets = make(snapshot.Offsets)
	if s.Archive, err = b.archive(ctx, s); err != nil { // must precede the listings
		return nil, err
	}
	refs, err := wal.List(ctx, b.c.Store, s.Cluster)
	if err != nil {
		return nil, err
	}
	s.Chains = wal.Chains(refs)
	if s.Labels, err = wal.Labels(ctx, b.c.Store, s.Cluster); err != nil {
		return nil, err
	}
	s.Backups, err = backups.List(ctx)
	for _, backup := range s.Backups {
		s.Offsets.Add(backup.State.Timeline, backup.State.ClockOffsets)
	}
	return s, err
}

// SurveyOf builds a Survey from the destination alone, when there is no cluster to consult. Without
// the replicated state, segments missing from the end of a timeline cannot be detected. Points
// older than retention may have been pruned.
func SurveyOf(h *recovery.History, retention time.Duration) *Survey {
	s := &Survey{Cluster: h.Cluster, Promise: record.LogTimeAt(time.Now().Add(-retention)), Chains: h.Chains, Backups: h.List, Labels: h.Labels, Offsets: h.Offsets}
	if list := h.Timelines(); len(list) > 0 {
		s.Timeline = list[len(list)-1]
	}
	return s
}

// History reads what the destination has of this cluster, as a restore does.
func (b *Backups) History(ctx context.Context) (*recovery.History, error) {
	backups, err := b.backups(ctx)
	if err != nil {
		return nil, err
	}
	return recovery.ReadHistory(ctx, backups)
}

// archive returns the archive record from the replicated state, and fills in the fields of s that
// come from that state.
func (b *Backups) archive(ctx context.Context, s *Survey) (record.Archive, error) {
	view, _, err := b.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.Archive{}, err
	}
	defer view.Close()
	s.Timeline = view.Meta().Timeline
	s.Now = view.Meta().LogTime
	s.Offsets.Add(s.Timeline, view.Meta().ClockOffsets)
	recovered, err := view.RecoveredAt()
	if err != nil {
		return record.Archive{}, err
	}
	s.Recovered = recovered
	a, err := view.Archive()
	if err != nil {
		return a, err
	}
	b.expect(a)
	for l, err := range view.Labels("") {
		if err != nil {
			return a, err
		}
		if l.Timeline == a.Timeline && l.Index <= a.Last {
			s.Named = append(s.Named, l)
		}
	}
	return a, nil
}

// Chain returns the chain for a timeline, or an empty chain if it has no segments.
func (s *Survey) Chain(t record.Timeline) wal.Chain {
	i := slices.IndexFunc(s.Chains, func(c wal.Chain) bool { return c.Timeline == t })
	if i < 0 {
		return wal.Chain{Timeline: t}
	}
	return s.Chains[i]
}

// Timelines returns the timelines that have segments or backups, in order.
func (s *Survey) Timelines() []record.Timeline {
	var list []record.Timeline
	for _, c := range s.Chains {
		list = append(list, c.Timeline)
	}
	for _, b := range s.Backups {
		if t := b.State.Timeline; b.Damage == nil && !slices.Contains(list, t) {
			list = append(list, t)
		}
	}
	slices.SortFunc(list, wal.CompareTimelines)
	return list
}

// Bases returns the good backups on a timeline.
func (s *Survey) Bases(t record.Timeline) []wal.Base {
	var bases []wal.Base
	for _, b := range s.Backups {
		if b.Good() && b.State.Timeline == t {
			bases = append(bases, wal.Base{Index: b.State.Index, LogTime: b.State.LogTime})
		}
	}
	return bases
}

// Stretches returns the restorable ranges, ordered by timeline and index.
func (s *Survey) Stretches() []wal.Stretch {
	var list []wal.Stretch
	for _, t := range s.Timelines() {
		stretches := s.Chain(t).Stretches(s.Bases(t))
		for i := range stretches {
			// The replicated state has a more precise end time than the object names.
			if stretches[i].Last == s.Archive.Last && t == s.Archive.Timeline {
				stretches[i].Until = max(stretches[i].Until, s.Archive.LastTime)
			}
		}
		list = append(list, stretches...)
	}
	return list
}

// A Gap is a range of a timeline that cannot be restored, although it lies within the archived
// history.
type Gap struct {
	wal.Gap
	Timeline record.Timeline
	Tip      bool // the last segments recorded by the cluster are missing
	Baseless bool // the segments exist but have no base backup
}

// Reason returns the kind of gap: recorded, missing, tip or no_backup.
func (g Gap) Reason() string {
	switch {
	case g.Baseless:
		return "no_backup"
	case g.Tip:
		return "tip"
	case g.Recorded:
		return "recorded"
	}
	return "missing"
}

func (g Gap) String() string {
	indexes := fmt.Sprintf("indexes %d to %d", g.First, g.Last)
	if g.First > g.Last {
		indexes = fmt.Sprintf("after index %d", g.Last)
	}
	switch g.Reason() {
	case "no_backup":
		return indexes + ": archived, but no base backup exists"
	case "tip":
		return indexes + ": the cluster archived them, but " + g.Missing() + " in the destination"
	case "recorded":
		return indexes + ": lost before they could be archived; a later backup contains their effects"
	}
	return indexes + ": " + g.Missing() + " in the destination"
}

// Gaps returns the ranges that cannot be restored. A pruned prefix of a timeline is not a gap. A
// prefix counts as pruned if a backup exists where the segments begin, or if it lies outside the
// recovery window.
func (s *Survey) Gaps() []Gap {
	var list []Gap
	for _, t := range s.Timelines() {
		c, bases := s.Chain(t), s.Bases(t)
		for i, run := range c.Runs {
			tip := i == len(c.Runs)-1 // the last run can lead to a backup that is ahead of the archive
			based := slices.ContainsFunc(bases, func(b wal.Base) bool { return run.Follows(b.Index) || tip && b.Index > run.Last() })
			if !based {
				list = append(list, Gap{First: run.First(), Last: run.Last(), After: run[0].Sequence - 1, Before: run[len(run)-1].Sequence + 1, Timeline: t, Baseless: true})
			}
			if i == 0 && !s.lostFront(run, bases) {
				continue // earlier segments were pruned or never existed
			}
			for _, g := range c.Gaps {
				if g.Before == run[0].Sequence {
					list = append(list, Gap{Gap: g, Timeline: t})
				}
			}
		}
	}
	if tip, ok := s.missingTip(); ok {
		list = append(list, tip)
	}
	slices.SortStableFunc(list, func(a, b Gap) int { return wal.CompareTimelines(a.Timeline, b.Timeline) })
	return list
}

// lostFront reports whether segments before a timeline's first run are missing and cannot have been
// pruned.
func (s *Survey) lostFront(run wal.Run, bases []wal.Base) bool {
	front := run[:1]
	return front[0].Sequence > 1 && s.Offsets[front[0].Timeline].Date(front[0].FirstTime) > s.Promise &&
		!slices.ContainsFunc(bases, func(b wal.Base) bool { return front.Follows(b.Index) })
}

// missingTip returns the gap, if any, between the last segment in the destination and the last
// segment recorded by the cluster.
func (s *Survey) missingTip() (Gap, bool) {
	a := s.Archive
	gap := Gap{First: a.First, Last: a.Last, Before: a.Sequence + 1, Timeline: a.Timeline, Tip: true}
	runs := s.Chain(a.Timeline).Runs
	if n := len(runs); n > 0 {
		end := runs[n-1][len(runs[n-1])-1]
		if end.Sequence >= a.Sequence {
			return Gap{}, false
		}
		gap.First, gap.After = end.Last+1, end.Sequence
	}
	return gap, a.Sequence > 0
}
