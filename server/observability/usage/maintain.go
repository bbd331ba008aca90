package usage

import (
	"cmp"
	"context"
	"hash/crc32"
	"maps"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

const (
	retainedMonths   = 13 // before the current month
	maintainInterval = 15 * time.Minute
	purgeAbove       = fsm.MaxUsageBytes - 16<<20 // old months go before new rows overflow
)

// Maintain is the leader task for term (see raftnode.Node.LeaderTask). It removes old months, and records
// the ages of tools.
func (r *Recorder) Maintain(ctx context.Context, term raftnode.Term) error {
	for wait.Sleep(ctx, maintainInterval) == nil {
		if err := r.maintain(ctx, term); err != nil {
			return err
		}
	}
	return nil
}

func (r *Recorder) maintain(ctx context.Context, term raftnode.Term) error {
	for {
		view, _, err := r.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
		if err != nil {
			return err
		}
		commands, err := maintenance(view, r.snapshot())
		view.Close()
		if err != nil || len(commands) == 0 {
			return err
		}
		for _, c := range commands {
			if _, err := r.replica.Propose(ctx, raftnode.Request{Actor: r.c.Actor, Term: uint64(term), Command: c}); err != nil {
				return err
			}
		}
		if commands[0].Tools != nil { // the ages come last
			return nil
		}
	}
}

// maintenance returns the next commands that are due.
func maintenance(view *fsm.View, listings *catalog.Snapshot) (commands []*fsm.MaintainUsage, err error) {
	h, err := view.UsageHistory(0)
	if err != nil || h.Since == 0 {
		return nil, err
	}
	// Log time, because one node's wrong clock must not remove the history.
	if first := firstRetained(&h, record.DayOf(view.Date(view.Meta().LogTime).Time())); len(h.Months) > 0 && h.Months[0] < first {
		c, err := view.ExpiredUsage(0, first)
		return []*fsm.MaintainUsage{c}, err
	}
	for listing := range listings.All.Slices() {
		old, err := view.ToolAges(0, listing.Alias)
		if err != nil {
			return nil, err
		}
		ages := &record.ToolAges{Server: listing.Alias, Listed: make(map[uint32]record.Day)}
		for _, tool := range listing.Items(catalog.Tool) {
			ages.Listed[toolKey(tool)] = cmp.Or(old.Listed[toolKey(tool)], record.DayOf(view.Date(record.LogTimeAt(listing.Listed)).Time()))
		}
		if !maps.Equal(ages.Listed, old.Listed) {
			commands = append(commands, &fsm.MaintainUsage{Tools: ages})
		}
	}
	return commands, nil
}

// firstRetained returns the oldest month to retain, which is never after the current month.
func firstRetained(h *record.UsageHistory, today record.Day) record.Day {
	first := max(today.Month(-retainedMonths), record.DayOf(h.Floor.Time()).Month(0))
	if h.Bytes > purgeAbove && len(h.Months) > 0 {
		first = max(first, h.Months[0].Month(1))
	}
	return min(first, today.Month(0))
}

func toolKey(tool *catalog.Item) uint32 { return crc32.ChecksumIEEE([]byte(tool.Name)) }
