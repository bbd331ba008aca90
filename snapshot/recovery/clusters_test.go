package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/snapshot"
)

// After an accident the newest cluster of a name is the one that began by itself.
func TestTheClusterThatHoldsSomethingIsLookedForFirst(t *testing.T) {
	cluster := func(id byte, day int, counts map[string]uint64) *History {
		at := record.LogTimeAt(time.Date(2026, 12, day, 0, 0, 0, 0, time.UTC))
		m := snapshot.Manifest{Creator: "node-1 mcpraft 1.0", State: snapshot.State{
			ClusterName: "prod", Timeline: record.Timeline{Number: 1, Salt: 1}, Index: 10, LogTime: at, Counts: counts,
		}}
		h := &History{List: []snapshot.Backup{{Manifest: m}}}
		h.Cluster = record.ID{id}
		return h
	}
	empty := cluster(1, 21, map[string]uint64{"upstreams": 0, "sessions": 0})
	older := cluster(2, 19, map[string]uint64{"upstreams": 3, "sessions": 0})
	newer := cluster(3, 20, map[string]uint64{"sessions": 0}) // of a release that does not count upstreams
	list := []*History{empty, older, newer}
	slices.SortFunc(list, compareHistories)
	if list[0] != newer || list[1] != older || list[2] != empty {
		t.Errorf("the order is %s, %s, %s", list[0].Brief(), list[1].Brief(), list[2].Brief())
	}
	if brief := older.Brief(); !strings.Contains(brief, "2026-12-19 00:00Z") || !strings.Contains(brief, "3 upstreams") || !strings.Contains(brief, "by node-1") {
		t.Errorf("it is told as %q", brief)
	}
}
