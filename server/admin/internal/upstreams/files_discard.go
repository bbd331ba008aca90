package upstreams

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// discard deletes the selected homes on all nodes, and the selected copies on their own nodes.
func (j *filesJob) discard(ctx context.Context, spec *adminapi.FilesChangeSpec) error {
	if spec.Unused {
		j.bound = nil
	}
	copies, besideHome, err := j.findCopies(ctx, spec.Unused)
	if err != nil {
		return err
	}
	j.each(ctx, "discarding homes", j.bound, func(f *record.Files) error {
		if !spec.DryRun {
			// No node may announce an earlier copy.
			if err := j.propose(ctx, &fsm.MoveFiles{ID: f.ID, From: f.Node, Others: j.memberNames()}); err != nil {
				return err
			}
		}
		j.succeed(f, "")
		return nil
	})
	j.each(ctx, "discarding copies", copies, func(f *record.Files) error {
		if !spec.DryRun {
			if err := j.discardCopy(ctx, f, besideHome[copyPlace{f.ID, f.Node}]); err != nil {
				return err
			}
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		if f.Home {
			j.result.Copies++
		}
		return nil
	})
	return nil
}

// discardCopy deletes the copy f. If besideHome is set, its node also serves the owner's home, which remains.
func (j *filesJob) discardCopy(ctx context.Context, f *record.Files, besideHome bool) error {
	if !besideHome {
		return j.propose(ctx, &fsm.DiscardCopy{ID: f.ID, Node: f.Node})
	}
	_, err := j.query(ctx, f.Node, homes.Query{DiscardSetAside: &f.ID})
	return err
}

// A copyPlace identifies the copies of one owner on one node.
type copyPlace struct {
	id   record.FilesID
	node string
}

// findCopies returns the selected copies that the discard of j.bound would leave. Home is set unless a node has only a
// marker or a cache. besideHome has those whose nodes also serve the owner.
func (j *filesJob) findCopies(ctx context.Context, onlyUnused bool) (copies []record.Files, besideHome map[copyPlace]bool, err error) {
	if !j.transfers {
		return nil, nil, nil
	}
	discarded := make(map[record.FilesID]bool)
	for _, f := range j.bound {
		discarded[f.ID] = true
	}
	seen := make(map[copyPlace]bool)
	besideHome = make(map[copyPlace]bool)
	add := func(f record.Files) {
		at := copyPlace{f.ID, f.Node}
		if !discarded[f.ID] && !seen[at] && j.filter.matches(f.ID, f.Node) && j.authorize(&f) {
			copies = append(copies, f)
		}
		seen[at] = true
	}

	// The state names these copies, so their nodes do not have to respond.
	for _, f := range j.retained {
		for _, node := range retainingNodes(&f) {
			add(record.Files{ID: f.ID, Node: node, Home: true})
		}
	}
	query := j.filter.copyQuery()
	query.Markers = !onlyUnused && j.filter.namesUser()
	for _, node := range j.memberNames() {
		if j.filter.node != "" && j.filter.node != node {
			continue
		}
		if j.reports[node] == nil {
			j.note("%s does not respond, and deletes the discarded files when it is back; to list any other copies then, run: "+
				"mcpraft upstreams files --node %[1]s --unused", node)
			continue
		}
		found, err := j.copiesOn(ctx, node, *query)
		if err != nil {
			return nil, nil, err
		}
		for _, c := range found {
			besideHome[copyPlace{c.ID, node}] = c.Served
			add(record.Files{ID: c.ID, Node: node, Home: c.Unused || c.SetAside != ""})
		}
	}
	return copies, besideHome, nil
}

// copiesOn returns all pages of a node's response to q.
func (j *filesJob) copiesOn(ctx context.Context, node string, q homes.CopyQuery) (copies []homes.Leftover, err error) {
	for {
		report, err := j.query(ctx, node, homes.Query{Alias: j.filter.alias, Scan: q.After == "", Copies: &q})
		if err != nil {
			return nil, err
		}
		copies = append(copies, report.Copies...)
		if report.NextCopy == "" {
			return copies, nil
		}
		q.After = report.NextCopy
	}
}
