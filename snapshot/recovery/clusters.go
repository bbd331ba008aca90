package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/snapshot"
)

// Find reads the history of every cluster in b's destination, and separates the clusters with the
// given name from the others. The matches are sorted with the most likely candidate first:
// non-empty clusters before empty ones, which may have been bootstrapped by accident, and then most
// recent first.
func Find(ctx context.Context, b snapshot.Backups, name string) (found, others []*History, err error) {
	ids, err := Clusters(ctx, b.Store)
	if err != nil {
		return nil, nil, err
	}
	for _, b.Cluster = range ids {
		h, err := ReadHistory(ctx, b)
		if err != nil {
			return nil, nil, err
		}
		if h.Name() == name {
			found = append(found, h)
		} else {
			others = append(others, h)
		}
	}
	slices.SortStableFunc(found, compareHistories)
	return found, others, nil
}

func compareHistories(a, b *History) int {
	switch {
	case a.isEmpty() == b.isEmpty():
		return cmp.Compare(b.Until(), a.Until())
	case a.isEmpty():
		return 1
	}
	return -1
}

// newest returns the latest backup with a readable manifest.
func (h *History) newest() (snapshot.Backup, bool) {
	for _, b := range slices.Backward(h.List) {
		if b.Damage == nil {
			return b, true
		}
	}
	return snapshot.Backup{}, false
}

// isEmpty reports whether the latest backup shows an empty cluster, or no backup is readable.
// Backups from older releases have no upstream count and are never considered empty.
func (h *History) isEmpty() bool {
	b, ok := h.newest()
	if !ok {
		return true
	}
	_, told := b.State.Counts["upstreams"]
	for _, n := range b.State.Counts {
		told = told && n == 0
	}
	return told
}

// Until returns the date of the latest restorable point, or a slightly earlier time. It returns
// zero if nothing can be restored.
func (h *History) Until() (newest record.LogTime) {
	for _, s := range h.Window() {
		newest = max(newest, h.Date(s.Timeline, s.Until))
	}
	return newest
}

// Brief returns a summary that distinguishes the cluster from others with the same name: the time
// range and size of its archive, and the nodes that wrote it.
func (h *History) Brief() string {
	newest, ok := h.newest()
	if !ok {
		return h.Cluster.String() + " (no readable backups)"
	}
	last := h.Date(newest.State.Timeline, newest.State.LogTime)
	first := last
	var bytes int64
	var nodes []string
	for _, b := range h.List {
		if b.Damage != nil {
			continue
		}
		first = min(first, h.Date(b.State.Timeline, b.State.LogTime))
		bytes += b.StoredBytes()
		if node, _, _ := strings.Cut(b.Creator, " "); node != "" && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	for _, c := range h.Chains {
		for _, run := range c.Runs {
			for _, ref := range run {
				bytes += ref.Size
			}
		}
	}
	slices.Sort(nodes)
	const layout = "2006-01-02 15:04Z"
	return fmt.Sprintf("%s (%s to %s, %d backups, %d KiB total, %s, by %s)", h.Cluster, first.Time().UTC().Format(layout),
		max(h.Until(), last).Time().UTC().Format(layout), len(h.List), (bytes+1023)>>10, contents(newest.State.Counts), strings.Join(nodes, ", "))
}

// contents formats the record counts of a state.
func contents(counts map[string]uint64) string {
	var words []string
	for _, noun := range []string{"upstreams", "tokens", "sessions"} {
		if n, ok := counts[noun]; ok {
			words = append(words, fmt.Sprintf("%d %s", n, noun))
		}
	}
	if len(words) == 0 {
		return "contents unknown"
	}
	return strings.Join(words, ", ")
}
