package homearchive

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	// checkTime limits the time in which a node checks its homes for a status. The remaining homes are unknown.
	checkTime = 4 * time.Second

	// checkTimeout limits the wait for a node's response.
	checkTimeout = checkTime + 2*time.Second

	// checkWorkers is high, because a check mostly waits for the destination.
	checkWorkers = 32
)

var opCheck = peer.Op[struct{}, checkReport](peerop.HomeArchiveCheck)

// A checkReport counts the homes on a node whose bindings name an archive, as far as the node has checked them.
type checkReport struct {
	Current int `cbor:"1,keyasint,omitempty"`
	Changed int `cbor:"2,keyasint,omitempty"`
	Lost    int `cbor:"3,keyasint,omitempty"` // the object or its key is missing

	Oldest   record.LogTime     `cbor:"4,keyasint,omitempty"` // of the archives of the changed homes
	Problems []adminapi.Problem `cbor:"5,keyasint,omitempty"`
}

// Status reports what the homes on all nodes would lose now. It returns nil if no stdio server has files. It needs no
// leader.
func (a *Archiver) Status(ctx context.Context) (*adminapi.HomeBackups, error) {
	c, err := a.takeCensus(ctx, raftnode.Any)
	if err != nil {
		return nil, err
	}
	if len(c.nodes) == 0 && len(c.outsidePaths) == 0 {
		return nil, nil
	}
	nodes := slices.Sorted(maps.Keys(c.nodes))
	reports := supervise.Map(nodes, func(node string) checkReport { return a.checkNode(ctx, node) })

	status := &adminapi.HomeBackups{OutsidePaths: c.outsidePaths}
	var oldest record.LogTime
	for i, node := range nodes {
		r := reports[i]
		counted := c.nodes[node]
		checked := r.Current + r.Changed + r.Lost
		archived := max(counted.archived, checked) // the node can be ahead of this replica
		status.Current += r.Current
		status.Changed += r.Changed
		status.NoArchive += max(counted.homes-archived, 0) + r.Lost
		if checked < archived {
			status.Unknown += archived - checked
			status.UnknownNodes = append(status.UnknownNodes, node)
		}
		status.Problems = append(status.Problems, r.Problems...)
		oldest = earlier(oldest, r.Oldest)
	}
	if oldest == 0 {
		return status, nil
	}
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	status.ChangedSince = view.Date(oldest).Time().UTC().Format(time.RFC3339)
	return status, nil
}

// earlier returns the earlier of two times, of which 0 stands for none.
func earlier(a, b record.LogTime) record.LogTime {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// checkNode returns the report of node, or an empty report if the node does not respond.
func (a *Archiver) checkNode(ctx context.Context, node string) checkReport {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var r checkReport
	var err error
	if node == a.c.Self {
		r, err = a.serveCheck(ctx, peer.From{}, struct{}{})
	} else {
		r, err = opCheck.Call(ctx, a.node, node, struct{}{})
	}
	if err != nil {
		return checkReport{}
	}
	return r
}

// serveCheck compares the homes on this node with their archives, for one request at a time.
func (a *Archiver) serveCheck(ctx context.Context, _ peer.From, _ struct{}) (checkReport, error) {
	r := checkReport{Problems: a.Problems()}
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	select {
	case a.checking <- struct{}{}:
		defer func() { <-a.checking }()
	case <-ctx.Done():
		return r, nil
	}

	// A home that an error leaves unchecked is unknown.
	var mu sync.Mutex
	_ = a.forEachHome(ctx, raftnode.Any, checkWorkers, func(f record.Files) {
		if f.Archive.ID.IsZero() || ctx.Err() != nil {
			return
		}
		state, err := a.conditionOf(ctx, f)
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		switch state {
		case homeCurrent:
			r.Current++
		case homeChanged:
			r.Changed++
			r.Oldest = earlier(r.Oldest, f.Archive.At)
		case homeUnarchived:
			r.Lost++
		}
	})
	return r, nil
}
