package audit

import (
	"context"
	"path/filepath"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// A check is a request that a node verify its chains and copies.
type check struct {
	Cluster record.ID          `cbor:"1,keyasint"`
	Heads   []record.AuditHead `cbor:"2,keyasint,omitempty"` // anchors from the replicated state
	Losses  record.AuditLosses `cbor:"3,keyasint,omitzero"`  // acknowledged losses
}

// A checkResponse is a node's response to a check.
type checkResponse struct {
	Chains []adminapi.AuditChain `cbor:"1,keyasint,omitempty"`
	Kept   []Kept                `cbor:"2,keyasint,omitempty"`
	Absent []record.AuditLoss    `cbor:"3,keyasint,omitempty"` // the blocks that Chains report as missing
}

// Verify has every node read its chains and copies and compare them with the anchors in the
// replicated state. Blocks whose loss is acknowledged do not count as missing.
func (r *Reader) Verify(ctx context.Context, view *fsm.View) (adminapi.AuditVerification, error) {
	v := adminapi.AuditVerification{Chains: []adminapi.AuditChain{}, Missing: []string{}}
	known, all, answers, err := r.checkAll(ctx, view)
	if err != nil {
		return v, err
	}
	for _, a := range answers {
		v.Chains = append(v.Chains, a.Chains...)
	}
	v.Missing = append(v.Missing, known.missing(all, &Query{})...)
	for i := range known.losses.List {
		v.Acknowledged = append(v.Acknowledged, adminapi.AuditLossOf(&known.losses.List[i]))
	}
	return v, nil
}

// Losses returns the missing blocks that make Verify fail. It fails unless all members respond,
// because an unavailable member may still have the blocks.
func (r *Reader) Losses(ctx context.Context, view *fsm.View) ([]record.AuditLoss, error) {
	known, all, answers, err := r.checkAll(ctx, view)
	if err != nil {
		return nil, err
	}
	found := known.losses
	add := func(chain string, missing []record.Range) {
		for _, blocks := range missing {
			for _, part := range blocks.Without(found.Of(chain)...) {
				found.List = append(found.List, record.AuditLoss{Chain: chain, Blocks: part})
			}
		}
	}
	for i, t := range all {
		if t.err != nil {
			return nil, fault.New(fault.Unavailable, "cannot determine which blocks are lost: node %s has not verified its audit log: %v", t.node, t.err).
				WithHint("start the node, or remove it from the cluster")
		}
		for _, absent := range answers[i].Absent {
			add(absent.Chain, []record.Range{absent.Blocks})
		}
	}
	for i := range known.heads {
		gaps, _ := gapsOf(&known.heads[i], all, nil)
		add(known.heads[i].Chain, gaps)
	}
	return found.List[len(known.losses.List):], nil
}

// checkAll has every member verify its chains and copies.
func (r *Reader) checkAll(ctx context.Context, view *fsm.View) (known replicatedState, all []nodeResponse, answers []checkResponse, err error) {
	if known, err = r.known(view); err != nil {
		return known, nil, nil, err
	}
	q := check{view.Meta().ClusterID, known.heads, known.losses}
	all, answers = make([]nodeResponse, len(known.nodes)), make([]checkResponse, len(known.nodes))
	var crew supervise.Crew
	for i, node := range known.nodes {
		crew.Go(func() {
			var err error
			if node == r.self {
				answers[i], err = r.check(ctx, q)
			} else {
				answers[i], err = opVerify.Call(ctx, r.node, node, q)
			}
			all[i] = nodeResponse{node, &Answer{Kept: answers[i].Kept}, err}
		})
	}
	crew.Wait()
	return known, all, answers, ctx.Err()
}

// check verifies this node's chains and copies. Concurrent calls run one at a time.
func (r *Reader) check(ctx context.Context, q check) (c checkResponse, err error) {
	select {
	case r.checking <- struct{}{}:
		defer func() { <-r.checking }()
	case <-ctx.Done():
		return c, ctx.Err()
	}
	names, err := auditstore.Chains(r.dir)
	if err != nil {
		return c, err
	}
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return c, err
		}
		var heads []record.AuditHead
		for _, h := range q.Heads {
			if h.Chain == name {
				heads = append(heads, h)
			}
		}
		isCopy := nodeOf(name) != r.self
		reports, _, err := auditstore.CompareExcept(auditstore.Chain{Cluster: q.Cluster, Name: name}, heads, q.Losses.Of(name), auditstore.Place{Disk: r.disk, Dir: filepath.Join(r.dir, name), Copy: isCopy})
		if err != nil {
			return c, fault.New(fault.Unavailable, "cannot read chain %s: %v", name, err)
		}
		found := reports[0]
		chain := adminapi.AuditChain{
			Place: r.self, Chain: name, Copy: isCopy, First: found.First.First, Blocks: found.Blocks, Rows: found.Rows, Erased: found.Erased, More: found.More,
		}
		if found.Blocks > 0 {
			chain.Last = found.Last.Last()
		}
		for _, f := range found.Findings {
			chain.Findings = append(chain.Findings, adminapi.AuditFinding(f))
		}
		for _, blocks := range found.Absent {
			c.Absent = append(c.Absent, record.AuditLoss{Chain: name, Blocks: blocks})
		}
		c.Chains = append(c.Chains, chain)
		c.Kept = append(c.Kept, Kept{Chain: name, First: found.First.Number, Last: found.Last.Number, To: found.Last.To})
	}
	return c, nil
}

// Rooms returns each node's audit log storage usage. It omits nodes that do not respond.
func (r *Reader) Rooms(ctx context.Context, view *fsm.View) ([]adminapi.AuditRoom, error) {
	known, err := r.known(view)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	answers := supervise.Map(known.nodes, func(node string) *adminapi.AuditRoom {
		var room adminapi.AuditRoom
		var err error
		if node == r.self {
			room, err = r.usage()
		} else {
			room, err = opUsage.Call(ctx, r.node, node, struct{}{})
		}
		if err != nil {
			return nil
		}
		return &room
	})
	rooms := []adminapi.AuditRoom{}
	for _, room := range answers {
		if room != nil {
			rooms = append(rooms, *room)
		}
	}
	return rooms, nil
}

// rateOver is the period over which the event rate is measured, if the log is that old.
const rateOver = 24 * time.Hour

func (r *Reader) usage() (adminapi.AuditRoom, error) {
	room := adminapi.AuditRoom{Node: r.self}
	names, err := auditstore.Chains(r.dir)
	for _, name := range names {
		dir := filepath.Join(r.dir, name)
		size, err := auditstore.Size(dir)
		if err != nil {
			return room, err
		}
		if nodeOf(name) != r.self {
			room.Copies += uint64(size)
			continue
		}
		spans, err := auditstore.Spans(dir)
		if err != nil || len(spans) == 0 {
			return room, err
		}
		last, err := auditstore.Last(spans)
		if err != nil {
			return room, err
		}
		room.Bytes += uint64(size)
		room.Rows += last.Last() + 1 - spans[0].First.First
		if oldest := adminapi.TimeOf(time.UnixMicro(spans[0].First.From)); room.Oldest == 0 || oldest < room.Oldest {
			room.Oldest = oldest
		}
		since := spans[0].First
		for _, span := range spans {
			if time.Since(time.UnixMicro(span.First.From)) > rateOver {
				since = span.First
			}
		}
		if d := time.Since(time.UnixMicro(since.From)); d > 0 { // the latest chain determines the rate
			room.Rate = float64(last.Last()+1-since.First) / max(d.Seconds(), 1)
		}
	}
	return room, err
}
