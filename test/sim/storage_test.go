package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	maxFsync      = time.Second
	maxPause      = 30 * time.Second
	maxPauseSkew  = time.Second // between the nodes, at each end of a pause
	handOverLimit = 10 * time.Second

	// electionLimit allows for a split vote. With maxFsync, one election and the first commits take 20 s.
	electionLimit = 90 * time.Second
)

// troubleStorage checks one guarantee about storage on a whole cluster without other faults.
func (n *nemesis) troubleStorage() {
	pick(n.rng.Rand, n.electOnSlowDisks, n.electOnSlowDisks, n.pauseAllDisks, n.slowThenPause, n.hangLeader)()
}

// commits reports whether a node other than except commits a command within limit.
func (n *nemesis) commits(limit time.Duration, except string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		if h := n.leader(); h != nil && h.name != except {
			if _, err := h.life.Load().node.Propose(ctx, raftnode.Request{
				Actor:   record.Principal{Issuer: "sim", Subject: "storage"},
				Command: &fsm.RegisterEntry{Entry: record.Entry{Type: record.TypeResource, Key: fmt.Sprint("storage-", n.rng.Uint64())}},
			}); err == nil {
				return true
			}
		}
	}
	return false
}

// electOnSlowDisks gives each node a random fsync delay, and crashes the leader and up to a minority.
func (n *nemesis) electOnSlowDisks() {
	for _, h := range n.up() {
		fsync := pick(n.rng.Rand, 0, between(n.rng.Rand, 0, maxFsync), maxFsync)
		n.trace.printf("  each fsync of %s takes %v", h.name, fsync)
		disk := h.life.Load().disk
		disk.stall.Store(int64(2 * fsync)) // bbolt syncs twice for each write
		defer disk.stall.Store(0)
	}
	leader := n.leader()
	if leader == nil {
		return
	}
	failed := append([]string{leader.name}, n.others(leader.name)[:n.rng.IntN(len(n.names)/2)]...)
	defer n.crash(failed...)()
	began := time.Now()
	if !n.commits(electionLimit, "") {
		n.failf("a majority with slow disks has not committed within %v: %s", electionLimit, n.describe())
	}
	n.trace.printf("  slow disks have committed after %v", time.Since(began))
}

// slowThenPause keeps slow disks busy just before their pause, as storage does that is about to fail over.
func (n *nemesis) slowThenPause() {
	write := pick(n.rng.Rand, between(n.rng.Rand, time.Second, 1100*time.Millisecond), between(n.rng.Rand, 0, 2*maxFsync))
	n.trace.printf("  each write takes %v", write)
	for _, h := range n.up() {
		disk := h.life.Load().disk
		disk.stall.Store(int64(write))
		defer disk.stall.Store(0)
	}
	for end := time.Now().Add(between(n.rng.Rand, 5*time.Second, 8*time.Second)); time.Now().Before(end); {
		n.commits(min(time.Until(end), write/2+time.Millisecond), "") // the next write is queued before this one ends
	}
	n.pauseAllDisks()
}

// pauseAllDisks pauses shared storage. Config.Fatal fails the seed if a node exits.
func (n *nemesis) pauseAllDisks() {
	pause := between(n.rng.Rand, 6*time.Second, maxPause-maxPauseSkew)
	n.trace.printf("  all disks pause for %v", pause)
	for _, h := range n.up() {
		from := time.Now()
		if h != n.leader() {
			from = from.Add(between(n.rng.Rand, 0, maxPauseSkew))
		}
		h.life.Load().disk.pause.Store(&[2]time.Time{from, time.Now().Add(pause + between(n.rng.Rand, 0, maxPauseSkew))})
	}
	n.commits(time.Second, "") // the followers that it reaches in time are idle afterward
	for end := time.Now().Add(pause + maxPauseSkew); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		serving := false
		for _, h := range n.up() {
			serving = serving || h.life.Load().node.CanServe()
		}
		if !serving {
			n.failf("no node serves during a pause of all disks: %s", n.describe())
			return
		}
	}
}

// hangLeader stops the disk of the leader alone.
func (n *nemesis) hangLeader() {
	// A leader that remembers slow writes would transfer leadership, and Raft panics if it then cannot store the
	// term. That ends a real process, but here it would end the seed.
	time.Sleep(10 * time.Second)
	leader := n.leader()
	if leader == nil {
		return
	}
	n.trace.printf("  the disk of %s hangs", leader.name)
	l, end := leader.life.Load(), time.Now().Add(handOverLimit)
	l.mayExit.Store(true)
	l.disk.pause.Store(&[2]time.Time{time.Now(), end})
	n.commits(time.Second, "")
	if !n.commits(time.Until(end), leader.name) {
		n.failf("a leader with a hung disk has not handed over within %v: %s", handOverLimit, n.describe())
	}
	time.Sleep(time.Until(end))
	n.crash(leader.name)()
}
