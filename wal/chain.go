package wal

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

// A Chain describes how the segments of one timeline link together.
type Chain struct {
	Timeline record.Timeline
	Runs     []Run // in index order
	Gaps     []Gap // between runs, and before the first run if it does not start the timeline
	Orphans  []Ref // in no run, in sequence order; duplicate uploads whose ArchiveAdvance was lost
}

// A Run is a contiguous series of segments, each following the previous one by hash and by index.
// It is never empty.
type Run []Ref

// First returns the first index in the run.
func (r Run) First() uint64 { return r[0].First }

// Last returns the last index in the run.
func (r Run) Last() uint64 { return r[len(r)-1].Last }

// A Gap describes the entries missing between two runs.
type Gap struct {
	First, Last uint64 // missing indexes, inclusive; First > Last if only the hash link is broken
	After       uint64 // sequence of the segment before the gap; 0 if none
	Before      uint64 // sequence of the segment after the gap

	// Recorded is true if no segment is missing: the entries were lost from the log before they
	// could be archived, and the chain continues after them.
	Recorded bool
}

func (g Gap) String() string {
	what := g.Missing()
	if g.Recorded {
		what = fmt.Sprintf("recorded between segments %d and %d: the entries were lost before they could be archived", g.After, g.Before)
	}
	return fmt.Sprintf("gap from index %d to %d (%s)", g.First, g.Last, what)
}

// Missing returns a message that describes the missing segments.
func (g Gap) Missing() string {
	switch first, last := g.After+1, g.Before-1; {
	case first > last:
		return fmt.Sprintf("the link between segments %d and %d is missing", g.After, g.Before)
	case first == last:
		return fmt.Sprintf("segment %d is missing", first)
	default:
		return fmt.Sprintf("segments %d to %d are missing", first, last)
	}
}

// List returns a Ref for each of a cluster's segments, ordered by timeline and sequence. It ignores
// objects that are not named like segments.
func List(ctx context.Context, s blob.Store, cluster record.ID) ([]Ref, error) {
	var refs []Ref
	for info, err := range s.List(ctx, Folder(cluster), "") {
		if err != nil {
			return nil, err
		}
		if ref, ok := ParseName(info.Name); ok {
			ref.Size = info.Size
			refs = append(refs, ref)
		}
	}
	return refs, nil
}

// Chains links segments into one Chain per timeline. If several segments follow the same one, it
// takes the longest path. The branches of a fork always hold the same committed entries, because
// the cluster builds only on the segment that it accepted.
func Chains(refs []Ref) []Chain {
	byTimeline := map[record.Timeline][]Ref{}
	for _, r := range refs {
		byTimeline[r.Timeline] = append(byTimeline[r.Timeline], r)
	}
	chains := make([]Chain, 0, len(byTimeline))
	for timeline, refs := range byTimeline {
		c := link(refs)
		c.Timeline = timeline
		chains = append(chains, c)
	}
	slices.SortFunc(chains, func(a, b Chain) int { return CompareTimelines(a.Timeline, b.Timeline) })
	return chains
}

// CompareTimelines orders timelines by number, then by salt.
func CompareTimelines(a, b record.Timeline) int {
	return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Salt, b.Salt))
}

// A node is a segment in the forest formed by the hash links. Each node has at most one parent.
type node struct {
	Ref
	parent *node
	next   *node // next node on the longest path from here
	length int   // length of that path, including this node
}

// compareNodes orders competing nodes, best first: by longer path, then by higher last index, then
// by tag to make the order deterministic.
func compareNodes(a, b *node) int {
	return cmp.Or(cmp.Compare(b.length, a.length), cmp.Compare(b.Last, a.Last), bytes.Compare(a.Tag[:], b.Tag[:]))
}

func link(refs []Ref) Chain {
	nodes := grow(refs)
	var paths []*node // first node of each path, best first
	for _, n := range nodes {
		if n.parent == nil {
			paths = append(paths, n)
		}
	}
	slices.SortStableFunc(paths, compareNodes)
	var c Chain
	var taken [][]Ref
	used := map[Ref]bool{}
	for _, first := range paths {
		path := first.path()
		if slices.ContainsFunc(taken, func(other []Ref) bool { return overlap(path, other) }) {
			continue
		}
		taken = append(taken, path)
		for _, r := range path {
			used[r] = true
		}
	}
	for _, n := range nodes {
		if !used[n.Ref] {
			c.Orphans = append(c.Orphans, n.Ref)
		}
	}
	slices.SortFunc(taken, func(a, b []Ref) int { return cmp.Compare(a[0].Sequence, b[0].Sequence) })
	c.Runs, c.Gaps = runs(taken)
	return c
}

// grow links the segments and finds the longest path from each. It returns the nodes in sequence
// order.
func grow(refs []Ref) []*node {
	nodes := make([]*node, 0, len(refs))
	byTag := make(map[Tag]*node, len(refs))
	for _, r := range refs {
		n := &node{Ref: r, length: 1}
		nodes = append(nodes, n)
		byTag[r.Tag] = n
	}
	slices.SortStableFunc(nodes, func(a, b *node) int {
		return cmp.Or(cmp.Compare(a.Sequence, b.Sequence), cmp.Compare(a.First, b.First), bytes.Compare(a.Tag[:], b.Tag[:]))
	})
	for _, n := range slices.Backward(nodes) { // children before parents
		parent := byTag[n.Previous]
		if parent == nil || parent.Sequence+1 != n.Sequence || parent.Last >= n.First {
			continue
		}
		n.parent = parent
		if parent.next == nil || compareNodes(n, parent.next) < 0 {
			parent.next, parent.length = n, n.length+1
		}
	}
	return nodes
}

func (n *node) path() []Ref {
	var path []Ref
	for ; n != nil; n = n.next {
		path = append(path, n.Ref)
	}
	return path
}

// overlap reports whether two paths conflict. They are compatible only if one ends before the other
// begins, by both sequence and index.
func overlap(a, b []Ref) bool {
	if a[0].Sequence > b[0].Sequence {
		a, b = b, a
	}
	end := a[len(a)-1]
	return end.Sequence >= b[0].Sequence || end.Last >= b[0].First
}

// runs splits paths wherever indexes are missing, and returns the resulting runs and gaps.
func runs(paths [][]Ref) (runs []Run, gaps []Gap) {
	var before *Ref
	for _, path := range paths {
		for i, r := range path {
			switch linked := i > 0; {
			case before == nil && r.Sequence == 1, linked && r.First == before.Last+1:
			case before == nil:
				gaps = append(gaps, Gap{First: 1, Last: r.First - 1, Before: r.Sequence})
			default:
				gaps = append(gaps, Gap{First: before.Last + 1, Last: r.First - 1, After: before.Sequence, Before: r.Sequence, Recorded: linked})
			}
			if i == 0 || r.First != before.Last+1 {
				runs = append(runs, nil)
			}
			end := &runs[len(runs)-1]
			*end = append(*end, r)
			before = &path[i]
		}
	}
	return runs, gaps
}
