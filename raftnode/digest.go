package raftnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

const (
	scrubInterval  = 24 * time.Hour
	compareTimeout = 5 * time.Second
	hintReseed     = "stop the node, move its data directory aside (mcpraft offline move-aside) and restart it; it rejoins and gets the state from the other nodes"
)

// health holds the conditions that stop a running node from serving.
type health struct {
	failed   atomic.Pointer[error] // fatal error; the process must exit
	stateErr atomic.Pointer[error] // the local state is damaged or has diverged
	readOnly atomic.Bool           // digests differ and no majority agrees
	changed  signal                // fires when failed is set
}

func (h *health) diverged() error { return load(&h.stateErr) }

func load(p *atomic.Pointer[error]) error {
	if err := p.Load(); err != nil {
		return *err
	}
	return nil
}

// divergence is the content of diverged.json, which keeps a diverged node out of service across
// restarts.
type divergence struct {
	Index  uint64    `json:"index"`
	Reason string    `json:"reason"`
	Found  time.Time `json:"found"`
}

// diverge takes this node out of service permanently. If the node is the leader, watchDisk
// transfers leadership.
func (n *Node) diverge(index uint64, reason string) {
	d := divergence{Index: index, Reason: reason, Found: time.Now().UTC()}
	if !n.health.stateErr.CompareAndSwap(nil, new(d.err(n.cfg.Node))) {
		return
	}
	if err := writeJSON(n.cfg.FS, n.cfg.Dir, divergedFile, d); err != nil {
		n.log.Error("cannot record the state divergence", "error", err)
	}
	n.alarms.raise(AlarmDiverged, "%s; %s", reason, hintReseed)
}

func (d divergence) err(node string) error {
	return fault.New(fault.Integrity, "node %s is not serving requests: %s", node, d.Reason).WithHint(hintReseed)
}

// readDivergence loads a divergence recorded by an earlier process.
func (n *Node) readDivergence() error {
	var d divergence
	err := readJSON(n.cfg.FS, n.cfg.FS.PathJoin(n.cfg.Dir, divergedFile), &d)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	n.health.stateErr.Store(new(d.err(n.cfg.Node)))
	n.alarms.raise(AlarmDiverged, "%s; %s", d.Reason, hintReseed)
	return nil
}

// digestTask periodically compares the members' digests. It first logs a new digest check if other
// commands were applied since the last check.
func (n *Node) digestTask(ctx context.Context, term Term) error {
	for wait.Sleep(ctx, n.cfg.DigestInterval) == nil {
		if n.fsm.Meta().SinceCheck > 0 {
			c := &fsm.DigestCheck{}
			if own := n.fsm.Checks(); len(own) > 0 {
				last := own[len(own)-1]
				c.At, c.Digest = last.Index, last.Digest
			}
			if err := n.proposeInternal(ctx, term, c); err != nil {
				return err
			}
		}
		n.compareDigests(ctx)
	}
	return nil
}

// compareDigests collects every member's digest checks and sends the verdict to each member.
func (n *Node) compareDigests(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	servers := n.servers()
	checks := make([]map[uint64]record.Digest, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() { checks[i] = n.checksOf(ctx, s.ID) })
	}
	wg.Wait()
	v, ok := compareChecks(servers, checks, n.fsm.Checks())
	if !ok {
		return // inconclusive so far
	}
	if v.readOnly {
		n.alarms.raise(AlarmDigest, "the state digests of the nodes differ at index %d and no majority agrees: the cluster is read-only", v.index)
	} else if len(v.minority) > 0 {
		n.alarms.raise(AlarmDigest, "the state of %v differs from the majority's at index %d", v.minority, v.index)
	} else {
		n.alarms.clear(AlarmDigest)
	}
	for _, s := range servers {
		wg.Go(func() { n.sendVerdict(ctx, s.ID, v) })
	}
	wg.Wait()
}

// verdict is the result of comparing digests at one index.
type verdict struct {
	index    uint64
	minority []raft.ServerID // servers that differ from a strict majority of the voters
	readOnly bool            // the digests differ and none has a strict majority
}

// compareChecks compares digests at the highest index for which a majority of the voters has a
// check, and reports whether it reached a verdict. A server is declared diverged only if a strict
// majority agrees on another digest.
//
// A responding voter may be about to apply the latest check. If its digest could decide the result,
// compareChecks compares the previous check instead. That comparison can identify a minority, but
// agreement there yields no verdict, so it does not undo an earlier one.
func compareChecks(servers []raft.Server, checks []map[uint64]record.Digest, own []fsm.Check) (verdict, bool) {
	voters := 0
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	newest, open := len(own)-1, false
	for i := newest; i >= 0; i-- {
		index := own[i].Index
		votes, total := make(map[record.Digest]int), 0
		differ, awaited := false, false
		for j, s := range servers {
			d, ok := checks[j][index]
			if !ok {
				awaited = awaited || i == newest && s.Suffrage == raft.Voter && checks[j] != nil
				continue
			}
			differ = differ || d != own[i].Digest
			if s.Suffrage == raft.Voter {
				votes[d]++
				total++
			}
		}
		if total <= voters/2 {
			continue
		}
		v := verdict{index: index}
		if !differ {
			return v, !open
		}
		right, found := majority(votes, voters)
		if !found && awaited {
			open = true
			continue
		}
		if !found {
			v.readOnly = true
			return v, true
		}
		for j, s := range servers {
			if d, ok := checks[j][index]; ok && d != right {
				v.minority = append(v.minority, s.ID)
			}
		}
		return v, true
	}
	return verdict{}, false
}

// majority returns the digest shared by more than half of the voters, if any.
func majority(votes map[record.Digest]int, voters int) (record.Digest, bool) {
	for d, count := range votes {
		if count > voters/2 {
			return d, true
		}
	}
	return record.Digest{}, false
}

// checksOf returns the server's digests by index, or nil if the server does not respond.
func (n *Node) checksOf(ctx context.Context, id raft.ServerID) map[uint64]record.Digest {
	list := n.localChecks()
	if string(id) != n.ident.serverID() {
		a, err := callVoter(ctx, n, id, opChecks, empty{})
		if err != nil {
			return nil
		}
		list = a.Checks
	}
	m := make(map[uint64]record.Digest, len(list))
	for _, c := range list {
		m[c.Index] = c.Digest
	}
	return m
}

func (n *Node) localChecks() []checkAt {
	var list []checkAt
	for _, c := range n.fsm.Checks() {
		list = append(list, checkAt{Index: c.Index, Digest: c.Digest})
	}
	return list
}

func (n *Node) serveChecks(context.Context, peer.From, empty) (checksResponse, error) {
	return checksResponse{Checks: n.localChecks()}, nil
}

func (n *Node) sendVerdict(ctx context.Context, id raft.ServerID, v verdict) {
	q := verdictRequest{Index: v.index, ReadOnly: v.readOnly}
	for _, m := range v.minority {
		q.Minority = q.Minority || m == id
	}
	if string(id) == n.ident.serverID() {
		n.takeVerdict(q)
		return
	}
	node, _, _ := splitServerID(string(id))
	if _, err := opVerdict.Call(ctx, n.port, node, q); err != nil {
		n.log.Debug("cannot notify a node of the digest comparison", "server", id, "error", err)
	}
}

func (n *Node) serveVerdict(_ context.Context, from peer.From, q verdictRequest) (empty, error) {
	if leader, _, ok := n.Leader(); !ok || leader != from.Node {
		return empty{}, fault.New(fault.Fenced, "node %s is not the leader", from.Node)
	}
	n.takeVerdict(q)
	return empty{}, nil
}

func (n *Node) takeVerdict(q verdictRequest) {
	n.health.readOnly.Store(q.ReadOnly)
	if q.Minority {
		n.diverge(q.Index, fmt.Sprintf("its state at index %d differs from the majority's", q.Index))
	}
}

// scrubbed is the content of scrubbed.json. It ensures that a node is scrubbed even if it restarts
// every day.
type scrubbed struct {
	At time.Time `json:"at"` // when the last successful scrub finished
}

// untilScrub returns the time until the next scrub is due, measured from the last scrub or from the
// creation of the data directory.
func (n *Node) untilScrub() time.Duration {
	last := scrubbed{At: n.ident.get().Created}
	if err := readJSON(n.cfg.FS, n.cfg.FS.PathJoin(n.cfg.Dir, scrubbedFile), &last); err != nil && !errors.Is(err, os.ErrNotExist) {
		n.log.Warn("the time of the last scrub is unknown", "error", err)
	}
	// The clock may have been set back since.
	return min(n.cfg.ScrubInterval-time.Since(last.At), n.cfg.ScrubInterval)
}

// Scrub reads the whole state every Config.ScrubInterval (daily by default) and verifies it against
// its digest, until ctx is done. This detects bit rot, which the incrementally maintained digest
// cannot. The node's owner runs Scrub before Close, and must not run it concurrently.
func (n *Node) Scrub(ctx context.Context) error {
	for delay := n.untilScrub(); wait.Sleep(ctx, delay) == nil; delay = n.cfg.ScrubInterval {
		report, err := n.fsm.Scrub(ctx, n.paceScrub)
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // it was told to end
		case fault.Of(err) == fault.Integrity:
			n.damaged(err)
		case err == nil && report.Damaged():
			n.damaged(fmt.Errorf("%d stored pairs have digest %v, expected %v", report.Pairs, report.Digest, report.Want))
		case err != nil:
			n.log.Warn("scrub", "error", err)
		default:
			n.metrics.scrubs.Inc()
			n.log.Debug("scrubbed", "pairs", report.Pairs, "bytes", report.Bytes)
			if err := writeJSON(n.cfg.FS, n.cfg.Dir, scrubbedFile, scrubbed{At: time.Now().UTC()}); err != nil {
				n.log.Warn("cannot record the state scrub", "error", err)
			}
		}
	}
	return nil
}

// paceScrub sleeps for the time that bytes take at the configured scrub rate. It does not subtract
// the time spent reading, so the rate is never exceeded.
func (n *Node) paceScrub(ctx context.Context, bytes uint64) error {
	return wait.Sleep(ctx, time.Duration(float64(bytes)/float64(n.cfg.ScrubBytesPerSecond)*float64(time.Second)))
}

// damaged takes the node out of service because its stored state is corrupt. No comparison with
// other nodes is needed for that.
func (n *Node) damaged(err error) {
	n.diverge(n.fsm.Meta().Index, fmt.Sprintf("its stored state is damaged: %v", err))
}
