package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/snapshot"
	"github.com/mcpraft/mcpraft/wal"
)

// A History lists the backups, log segments and labels that a destination holds for one cluster,
// across all timelines. It is built from object names and manifests, without reading any segment.
// It is safe for concurrent use.
type History struct {
	snapshot.Backups
	List   []snapshot.Backup // oldest first; includes corrupt backups
	Chains []wal.Chain       // ordered by timeline
	Labels []wal.Label

	Offsets      snapshot.Offsets
	offsetDamage error // set if Offsets can be incomplete
}

// ReadHistory returns the history of b's cluster in b's destination.
func ReadHistory(ctx context.Context, b snapshot.Backups) (*History, error) {
	h := &History{Backups: b}
	var err error
	if h.List, err = b.List(ctx); err != nil {
		return nil, err
	}
	refs, err := wal.List(ctx, b.Store, b.Cluster)
	if err != nil {
		return nil, err
	}
	h.Chains = wal.Chains(refs)
	if err := h.readOffsets(ctx); err != nil {
		return nil, err
	}
	h.Labels, err = wal.Labels(ctx, b.Store, b.Cluster)
	return h, err
}

// Clusters returns the IDs of the clusters that have objects in a destination. It reads only one
// object name per cluster.
func Clusters(ctx context.Context, s blob.Store) ([]record.ID, error) {
	const root = "v1/"
	var clusters []record.ID
	for after := ""; ; {
		name, err := firstName(ctx, s, root, after)
		if name == "" || err != nil {
			return clusters, err
		}
		if name <= after {
			return nil, fault.New(fault.Unsupported, "cannot list the clusters in %s: it returned %s as the name after %s", s, name, after).
				WithHint("select the cluster with --cluster-id")
		}
		text, _, _ := strings.Cut(strings.TrimPrefix(name, root), "/")
		if id, err := record.ParseID(text); err == nil {
			clusters = append(clusters, id)
		}
		after = root + text + "0" // "0" sorts just after "/", so this skips the rest of the cluster
	}
}

func firstName(ctx context.Context, s blob.Store, prefix, after string) (string, error) {
	for info, err := range s.List(ctx, prefix, after) {
		return info.Name, err
	}
	return "", nil
}

// Name returns the cluster's name from the latest readable backup, or "" if no backup is readable.
func (h *History) Name() string {
	b, _ := h.newest()
	return b.State.ClusterName
}

// chain returns the segment chain of a timeline, which may be empty.
func (h *History) chain(t record.Timeline) wal.Chain {
	for _, c := range h.Chains {
		if c.Timeline == t {
			return c
		}
	}
	return wal.Chain{Timeline: t}
}

// bases returns the good backups of a timeline, highest index first.
func (h *History) bases(t record.Timeline) []snapshot.Backup {
	var list []snapshot.Backup
	for _, b := range h.List {
		if b.Good() && b.State.Timeline == t {
			list = append(list, b)
		}
	}
	slices.SortStableFunc(list, func(a, b snapshot.Backup) int { return cmp.Compare(b.State.Index, a.State.Index) })
	return list
}

// Timelines returns all known timelines, oldest first.
func (h *History) Timelines() []record.Timeline {
	var list []record.Timeline
	for _, b := range h.List {
		if b.Damage == nil {
			list = append(list, b.State.Timeline)
		}
	}
	for _, c := range h.Chains {
		list = append(list, c.Timeline)
	}
	slices.SortFunc(list, func(a, b record.Timeline) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Salt, b.Salt))
	})
	return slices.Compact(list)
}

// Window returns the ranges in which every point can be restored, ordered by timeline and index. It
// relies on segment names and does not verify their contents.
func (h *History) Window() []wal.Stretch {
	var window []wal.Stretch
	for _, t := range h.Timelines() {
		var bases []wal.Base
		for _, b := range h.bases(t) {
			bases = append(bases, wal.Base{Index: b.State.Index, LogTime: b.State.LogTime})
		}
		window = append(window, h.chain(t).Stretches(bases)...)
	}
	return window
}

// Next returns a new timeline above all timelines in the destination, so that no two recoveries
// share a timeline and the latest has the highest number.
func (h *History) Next() record.Timeline {
	var highest record.Timeline
	if list := h.Timelines(); len(list) > 0 {
		highest = list[len(list)-1]
	}
	return nextTimeline(highest)
}

// Outside returns the error for a target that cannot be restored. The error lists the ranges that
// can be.
func (h *History) Outside(what string) error {
	window := h.Window()
	if len(window) == 0 {
		return fault.New(fault.NotFound, "%s cannot be restored: %s has no usable backup of cluster %s", what, h.Store, h.Cluster)
	}
	var parts []string
	for _, s := range window[max(0, len(window)-maxStretches):] {
		parts = append(parts, h.describe(s))
	}
	return fault.New(fault.NotFound, "%s cannot be restored; restorable ranges: %s", what, strings.Join(parts, "; ")).
		WithHint("use --latest to restore the latest point")
}

// maxStretches is the maximum number of ranges listed in an error. The latest ranges are listed.
const maxStretches = 5

func (h *History) describe(s wal.Stretch) string {
	from := stamp(h.Date(s.Timeline, s.From))
	until := stamp(h.Date(s.Timeline, s.Until))
	if s.First == s.Last {
		return fmt.Sprintf("index %d of timeline %s (%s)", s.First, s.Timeline, from)
	}
	return fmt.Sprintf("index %d to %d of timeline %s (%s to %s or later)", s.First, s.Last, s.Timeline, from, until)
}

func stamp(t record.LogTime) string { return t.Time().Format("2006-01-02T15:04:05.000Z07:00") }
