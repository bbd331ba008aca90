package upstream

import (
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// Operations that return a node's view of an upstream (docs/format/peer.md).
var (
	opProcesses = peerproto.Op[peerproto.StatusRequest, []Process](peerop.UpstreamProcesses)
	opLog       = peerproto.Op[peerproto.StatusRequest, Log](peerop.UpstreamLog)
	opHealth    = peerproto.Op[peerproto.StatusRequest, []Health](peerop.UpstreamHealth)
)

// MaxLogLines is the maximum number of lines that Log returns.
const MaxLogLines = 1000

type (
	// A Process is the status of the process for one claim that a node holds.
	Process struct {
		Slot     string `cbor:"1,keyasint"`            // last part of the claim name
		PID      int    `cbor:"2,keyasint,omitempty"`  // 0 if not running
		Restarts uint64 `cbor:"3,keyasint,omitempty"`  // on this node, since it acquired the claim
		Failures int    `cbor:"4,keyasint,omitempty"`  // consecutive
		Since    int64  `cbor:"5,keyasint,omitempty"`  // start of the current or last process, in Unix ms
		LastExit string `cbor:"6,keyasint,omitempty"`  // how the previous process ended
		Standby  bool   `cbor:"7,keyasint,omitempty"`  // waiting to replace a process on another node
		Ready    bool   `cbor:"8,keyasint,omitempty"`  // the standby has completed its handshake
		Resident int64  `cbor:"9,keyasint,omitempty"`  // resident memory, including descendants, in bytes
		Starting int64  `cbor:"10,keyasint,omitempty"` // when startup began, in Unix ms; 0 if not starting
		Said     string `cbor:"11,keyasint,omitempty"` // last line of output, while starting

		Network *ProcessNetwork `cbor:"12,keyasint,omitempty"` // nil unless its sandbox has denied or observed connections
	}

	// A LogLine is a printable line that a process wrote to stderr, or a note from its node about
	// the process.
	LogLine struct {
		Slot string `cbor:"1,keyasint"`
		At   int64  `cbor:"2,keyasint"` // in Unix ms
		Text string `cbor:"3,keyasint"`
	}

	// A Log is the recent output of an upstream's processes on one node.
	Log struct {
		Lines   []LogLine `cbor:"1,keyasint,omitempty"` // oldest first
		Earlier uint64    `cbor:"2,keyasint,omitempty"` // number of earlier lines omitted
	}
)

// Processes returns an upstream's processes on a node, ordered by slot. The error is Unreachable if
// the node cannot be contacted.
func (u *Upstreams) Processes(ctx context.Context, node, alias string) ([]Process, error) {
	if node == u.hosting.self {
		return u.children.processes(alias), nil
	}
	return opProcesses.Call(ctx, u.forwarder.endpoint, node, &peerproto.StatusRequest{Alias: alias})
}

// Log returns the most recent output of an upstream's processes on a node, up to the smaller of
// lines and MaxLogLines. The node retains process.LogBytes per process. Logs are lost when the node
// fails or the claim moves, except that the log of the last process that was unusable or exited
// unexpectedly outlives its claim.
func (u *Upstreams) Log(ctx context.Context, node, alias string, lines int) (Log, error) {
	if node == u.hosting.self {
		return u.children.log(alias, lines), nil
	}
	return opLog.Call(ctx, u.forwarder.endpoint, node, &peerproto.StatusRequest{Alias: alias, Lines: lines})
}

func (r *forwarder) serveProcesses(_ context.Context, _ peer.From, q *peerproto.StatusRequest) ([]Process, error) {
	return r.ups.children.processes(q.Alias), nil
}

func (r *forwarder) serveLog(_ context.Context, _ peer.From, q *peerproto.StatusRequest) (Log, error) {
	return r.ups.children.log(q.Alias, q.Lines), nil
}

func (r *forwarder) serveHealth(_ context.Context, _ peer.From, q *peerproto.StatusRequest) ([]Health, error) {
	return r.ups.health(q.Alias), nil
}

// slotsOf returns the slots of an upstream, sorted by name.
func (cs *childManager) slotsOf(alias string) []*stdio.Slot {
	return cs.table.Slots(alias)
}

func processOf(sl *stdio.Slot) Process {
	_, name, _ := record.ParseChildClaim(sl.Name)
	s := sl.Status()
	return Process{
		Slot: name, PID: s.PID, Restarts: s.Restarts, Failures: s.Failures, Since: s.Since, LastExit: s.LastExit,
		Standby: s.Standby, Ready: s.Ready, Resident: s.Resident, Starting: s.Starting, Said: s.LastOutput,
		Network: networkOf(s.Connections),
	}
}

func (cs *childManager) processes(alias string) []Process {
	list := []Process{}
	for _, sl := range cs.slotsOf(alias) {
		list = append(list, processOf(sl))
	}
	return list
}

// running returns the number of an upstream's processes on this node.
func (cs *childManager) running(alias string) (n int) {
	for _, p := range cs.processes(alias) {
		if p.PID != 0 {
			n++
		}
	}
	return n
}

// slotsWithLogs returns the slots whose logs Log includes.
func (cs *childManager) slotsWithLogs(alias string) []*stdio.Slot {
	list := cs.slotsOf(alias)
	up, err := cs.ups.find(alias)
	if err != nil {
		return list
	}
	if sl := up.lastFailedSlot.Load(); sl != nil && !slices.Contains(list, sl) {
		list = append(list, sl)
	}
	return list
}

func (cs *childManager) log(alias string, limit int) (l Log) {
	limit = min(max(limit, 0), MaxLogLines)
	for _, sl := range cs.slotsWithLogs(alias) {
		lines, earlier := sl.Log.Lines(limit)
		l.Earlier += earlier
		slot := processOf(sl).Slot
		for _, line := range lines {
			l.Lines = append(l.Lines, LogLine{Slot: slot, At: line.At.UnixMilli(), Text: line.Text})
		}
	}
	slices.SortStableFunc(l.Lines, func(a, b LogLine) int { return cmp.Compare(a.At, b.At) })
	if over := len(l.Lines) - limit; over > 0 {
		l.Lines, l.Earlier = l.Lines[over:], l.Earlier+uint64(over)
	}
	return l
}
