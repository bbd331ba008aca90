package catalog

import (
	"bytes"
	"context"
	"slices"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// ClientLists records the tools of the upstreams that run in their clients, so that a review can hold them. Each
// process can have other tools, so the stored listing has the latest definition of every tool that any process
// has listed. No client is served from it.
type ClientLists struct {
	replica raftnode.Replica
	local   *Catalog
	actor   record.Principal
	writing *semaphore.Weighted
}

// NewClientLists returns a ClientLists that proposes as actor. local is this node's catalog.
func NewClientLists(replica raftnode.Replica, local *Catalog, actor record.Principal) *ClientLists {
	return &ClientLists{replica: replica, local: local, actor: actor, writing: semaphore.NewWeighted(1)}
}

// Record adds the tools that one process has listed. When it returns nil, this node's catalog holds each of them
// that could escape a restriction. It returns nil after a failed write if none of them could.
func (t *ClientLists) Record(ctx context.Context, listed *Slice) error {
	ctx, cancel := context.WithTimeout(ctx, proposeLimit)
	defer cancel()
	if err := t.writing.Acquire(ctx, 1); err != nil {
		return errUnrecorded(listed.Alias, err)
	}
	defer t.writing.Release(1)
	update, err := t.plan(ctx, listed)
	if err != nil {
		return errUnrecorded(listed.Alias, err)
	}
	if update != nil {
		err := t.write(ctx, update)
		if err != nil && len(update.swap.Slice.Waiting) > 0 {
			return errUnrecorded(listed.Alias, err)
		}
		if err != nil {
			t.local.log.WarnContext(ctx, "cannot record the tools of a client's process", "upstream", listed.Alias, "err", err)
		}
	}
	if _, err := t.local.Current(ctx); err != nil {
		return errUnrecorded(listed.Alias, err)
	}
	return nil
}

func errUnrecorded(alias string, cause error) error {
	return fault.New(fault.Unavailable, "cannot record the tools of upstream %q: %v", alias, cause).
		WithHint("to see the node's problems, run: mcpraft status")
}

// A clientUpdate replaces the stored listing of an upstream that runs in its clients.
type clientUpdate struct {
	swap     *fsm.SwapSlice // without its pages
	items    []record.ListItem
	replaced record.Slice
}

// plan returns the update that adds the tools of listed, or nil if nothing changes.
func (t *ClientLists) plan(ctx context.Context, listed *Slice) (*clientUpdate, error) {
	view, _, err := t.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	u, err := view.Upstream(0, listed.Alias)
	if err != nil {
		return nil, err
	}
	if u.Transport != record.TransportClient || view.Meta().ClusterVersion < fsm.LastingReviewsSince {
		return nil, nil
	}
	h, err := readHistory(view, &u)
	if err != nil {
		return nil, err
	}
	var tools []record.ListItem
	for _, i := range listed.items[Tool] {
		tools = append(tools, record.ListItem{Kind: Tool, Name: i.Name, Raw: i.Raw})
	}
	former := toolsIn(h.latestItems(view))
	all := newListing(u.Alias, Opened{})
	for _, i := range slices.Concat(tools, former) { // at the limits, earlier tools are dropped
		if _, added := all.byName[itemName{Tool, i.Name}]; !added && all.hasRoom(&i) {
			all.appendItem(&i)
		}
	}
	all.finish()
	if bytes.Equal(all.slice.Digest, h.current.Digest) {
		return nil, nil
	}
	c, err := h.compare(view, former, tools)
	if err != nil {
		return nil, err
	}
	swap := &fsm.SwapSlice{Slice: all.slice, RejectedTools: c.rejected}
	swap.Slice.Upstream = u.Revision
	swap.Slice.FromClients = true
	swap.Slice.Removed = h.review.History.Removed
	swap.Slice.Waiting = boundedWaiting(c.waiting) // the listing retains the tools in c.depended
	return &clientUpdate{swap: swap, items: all.items, replaced: h.current}, nil
}

func (t *ClientLists) write(ctx context.Context, update *clientUpdate) error {
	swap := update.swap
	propose := func(c fsm.Command) (fsm.Outcome, error) {
		receipt, err := t.replica.Propose(ctx, raftnode.Request{Actor: t.actor, Command: c})
		return receipt.Outcome, err
	}
	generation, pages, err := Stage(swap.Slice.ID, update.items, func(c *fsm.StagePage) (fsm.Outcome, error) { return propose(c) })
	if err != nil {
		return err
	}
	swap.Slice.Generation = generation
	swap.Slice.Pages = pages
	if _, err := propose(swap); err != nil {
		return err
	}
	for batch := range slices.Chunk(pageIDs(&update.replaced), fsm.MaxDropPages) {
		_, _ = propose(&fsm.DropPages{Pages: batch}) // the leader's sweep removes any that remain
	}
	view, _, err := t.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable}) // this node has then applied it
	if err != nil {
		return err
	}
	view.Close()
	return nil
}
