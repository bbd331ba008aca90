package archive

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/wal"
)

// Peer RPC operations (docs/format/peer.md).
var (
	opEntries = peer.Op[entriesRequest, entriesResponse](peerop.ArchiveEntries) // fetch entries from the receiver's log
	opFlush   = peer.Op[flushRequest, empty](peerop.ArchiveFlush)               // archive up to an index now
	opWorking = peer.Op[empty, workingResponse](peerop.ArchiveWorking)          // check whether the receiver is working on backups
	opRules   = peer.Op[empty, rulesResponse](peerop.ArchiveRules)              // get the receiver's retention rules
)

// maxResponseBytes limits the entry data in one response. The last entry may exceed it.
const maxResponseBytes = 1 << 20

type (
	entriesRequest struct {
		From uint64 `cbor:"1,keyasint"`
		To   uint64 `cbor:"2,keyasint"`
	}

	// entriesResponse holds the state-changing entries from the request's From through To. To is
	// less than From if the node no longer has that entry.
	entriesResponse struct {
		First   uint64      `cbor:"1,keyasint"` // first index in the node's log
		To      uint64      `cbor:"2,keyasint,omitempty"`
		Entries []wireEntry `cbor:"3,keyasint,omitempty"`
	}

	wireEntry struct {
		Index   uint64         `cbor:"1,keyasint"`
		Term    uint64         `cbor:"2,keyasint"`
		Kind    wal.Kind       `cbor:"3,keyasint"`
		LogTime record.LogTime `cbor:"4,keyasint,omitempty"`
		Data    []byte         `cbor:"5,keyasint"`
	}

	flushRequest struct {
		Index uint64 `cbor:"1,keyasint"`
	}

	workingResponse struct {
		Working bool `cbor:"1,keyasint,omitempty"`
	}

	rulesResponse struct {
		Rules string `cbor:"1,keyasint,omitempty"`
	}

	empty struct{}
)

func (a *Archiver) fetchEntries(ctx context.Context, node string, q entriesRequest) (entriesResponse, error) {
	return opEntries.Call(ctx, a.rpc, node, q)
}

func (a *Archiver) serveWorking(context.Context, peer.From, empty) (workingResponse, error) {
	return workingResponse{Working: a.working.Load()}, nil
}

func (a *Archiver) queryWorking(ctx context.Context, node string) (bool, error) {
	answer, err := opWorking.Call(ctx, a.rpc, node, empty{})
	return answer.Working, err
}

// serveEntries responds with up to about maxResponseBytes of entries from the local log.
func (a *Archiver) serveEntries(_ context.Context, _ peer.From, q entriesRequest) (entriesResponse, error) {
	span, err := a.raftLog.LogRange()
	if err != nil {
		return entriesResponse{}, err
	}
	answer := entriesResponse{First: span.First}
	to := min(q.To, span.Applied)
	if q.From < span.First || to < q.From {
		return answer, nil
	}
	bytes := 0
	for e, err := range a.raftLog.Entries(q.From, to) {
		if err != nil {
			return entriesResponse{}, err
		}
		answer.Entries = append(answer.Entries, wireEntry{Index: e.Index, Term: e.Term, Kind: e.Kind, LogTime: e.LogTime, Data: e.Data})
		if bytes += len(e.Data) + entryOverhead; bytes >= maxResponseBytes {
			answer.To = e.Index
			return answer, nil
		}
	}
	answer.To = to
	return answer, nil
}

// peers returns the names of the other cluster members.
func (a *Archiver) peers(ctx context.Context) ([]string, error) {
	view, _, err := a.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	var nodes []string
	for m, err := range view.Members() {
		if err != nil {
			return nil, err
		}
		if m.Node != a.c.Node {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes, nil
}
