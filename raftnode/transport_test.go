package raftnode

import (
	"io"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// plainLayer is the peer port without certificates.
type plainLayer struct{ net.Listener }

func (plainLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(addr), timeout)
}

// A follower counts what it is told, and agrees.
type follower struct {
	*raft.NetworkTransport
	refuses bool
	told    int
	ended   chan struct{}
}

func newFollower(t *testing.T) *follower {
	listening, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Second, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	f := &follower{NetworkTransport: listening, ended: make(chan struct{})}
	stop := make(chan struct{})
	go func() {
		defer close(f.ended)
		for {
			select {
			case call := <-f.Consumer():
				f.told++ // its caller waits for the answer
				call.Respond(&raft.AppendEntriesResponse{Term: 3, Success: !f.refuses}, nil)
			case <-stop:
				return
			}
		}
	}()
	t.Cleanup(func() { f.Close(); close(stop); <-f.ended })
	return f
}

// inTerm is a follower in term whose disk has the log up to disk.
type inTerm struct{ term, disk uint64 }

func (inTerm) replicatesTo(raft.ServerID, uint64) bool { return false }
func (n inTerm) staysIn(term uint64) bool              { return term <= n.term }
func (n inTerm) durable() uint64                       { return n.disk }

func (inTerm) preVote(_ raft.ServerID, request func() bool) bool { return request() }
func (inTerm) vote(_ raft.ServerID, request func())              { request() }

func newTalker(t *testing.T, quiet time.Duration) *transport {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	talker := newTransport(plainLayer{l}, hclog.NewNullLogger(), quiet, inTerm{term: 3, disk: math.MaxUint64})
	t.Cleanup(func() { talker.Close() })
	return talker
}

func TestAFollowerIsNotToldAgainWhatItKnows(t *testing.T) {
	f := newFollower(t)
	patient, eager := newTalker(t, time.Hour), newTalker(t, 0)
	call := func(by *transport, q raft.AppendEntriesRequest) {
		t.Helper()
		var a raft.AppendEntriesResponse
		if err := by.AppendEntries("f", f.LocalAddr(), &q, &a); err != nil || a.Success == f.refuses || a.Term != 3 {
			t.Fatalf("answer %+v, %v", a, err)
		}
	}
	known := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, LeaderCommitIndex: 7}
	later := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 8, LeaderCommitIndex: 7}
	for _, c := range []struct {
		what string
		by   *transport
		q    raft.AppendEntriesRequest
		told int // so far
	}{
		{"news", patient, known, 1},
		{"the same", patient, known, 1},
		{"more of the log", patient, later, 2},
		{"a newer commit index", patient, raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 8, LeaderCommitIndex: 8}, 3},
		{"a newer term", patient, raft.AppendEntriesRequest{Term: 4, PrevLogEntry: 8, LeaderCommitIndex: 8}, 4},
		{"an entry", patient, raft.AppendEntriesRequest{Term: 4, PrevLogEntry: 8, LeaderCommitIndex: 8, Entries: []*raft.Log{{Index: 9}}}, 5},
		{"a heartbeat", patient, raft.AppendEntriesRequest{Term: 4}, 6},
		{"another heartbeat", patient, raft.AppendEntriesRequest{Term: 4}, 7},
		{"news by one that is not quiet", eager, known, 8},
		{"the same when the pause is over", eager, known, 9},
	} {
		if call(c.by, c.q); f.told != c.told {
			t.Fatalf("%s: told %d times, want %d", c.what, f.told, c.told)
		}
	}
	f.refuses = true
	call(patient, known)
	call(patient, known)
	if f.told != 11 {
		t.Errorf("a follower that refused was told %d times, want 11", f.told)
	}
}

func TestAFollowerIsToldOnlyWhatTheLeadersDiskHas(t *testing.T) {
	f, talker := newFollower(t), newTalker(t, 0)
	talker.node = inTerm{term: 3, disk: 7}
	for _, c := range []struct{ committed, told uint64 }{{6, 6}, {7, 7}, {9, 7}} {
		q := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 9, LeaderCommitIndex: c.committed}
		if err := talker.AppendEntries("f", f.LocalAddr(), &q, new(raft.AppendEntriesResponse)); err != nil || q.LeaderCommitIndex != c.told {
			t.Errorf("of %d the follower was told %d, %v; want %d", c.committed, q.LeaderCommitIndex, err, c.told)
		}
	}
}

// Raft would change its term on the goroutine of the heartbeat, beside the one that
// appends and votes.
func TestAHeartbeatBeginsNoTerm(t *testing.T) {
	listening, talker := newTalker(t, 0), newTalker(t, 0)
	var answered []uint64
	listening.SetHeartbeatHandler(func(call raft.RPC) {
		answered = append(answered, call.Command.(*raft.AppendEntriesRequest).Term)
		call.Respond(&raft.AppendEntriesResponse{Term: 3, Success: true}, nil)
	})
	for term := uint64(2); term < 5; term++ {
		var a raft.AppendEntriesResponse
		err := talker.AppendEntries("l", listening.LocalAddr(), &raft.AppendEntriesRequest{Addr: []byte("t"), Term: term}, &a)
		if err != nil || a.Success != (term <= 3) {
			t.Errorf("heartbeat of term %d: %+v, %v", term, a, err)
		}
	}
	if !slices.Equal(answered, []uint64{2, 3}) {
		t.Errorf("raft heard of terms %v", answered)
	}
}

func TestNoHeartbeatOutlastsStopHeartbeats(t *testing.T) {
	listening, talker := newTalker(t, 0), newTalker(t, 0)
	entered, release := make(chan struct{}), make(chan struct{})
	var first, finished atomic.Bool
	listening.SetHeartbeatHandler(func(call raft.RPC) {
		if first.CompareAndSwap(false, true) {
			close(entered)
			<-release
			finished.Store(true)
		}
		call.Respond(&raft.AppendEntriesResponse{Term: 3, Success: true}, nil)
	})
	heartbeat := func() error {
		q := &raft.AppendEntriesRequest{Addr: []byte("t"), Term: 3}
		return talker.AppendEntries("l", listening.LocalAddr(), q, new(raft.AppendEntriesResponse))
	}
	var all sync.WaitGroup
	defer all.Wait()
	defer close(release)
	all.Go(func() { _ = heartbeat() }) // only its handler matters
	<-entered
	all.Go(func() {
		if listening.stopHeartbeats(); !finished.Load() {
			t.Error("stopHeartbeats returned while Raft was handling a heartbeat")
		}
	})
	for deadline := time.Now().Add(time.Minute); heartbeat() == nil; {
		if time.Now().After(deadline) {
			t.Fatal("heartbeats still reach Raft")
		}
	}
}
