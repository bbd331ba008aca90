package raftnode

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

func TestLowDiskTakesOnlyDeletesAndAdministration(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.put("a")
		session := record.Session{ID: "s", Principal: alice, State: record.Active, OwnerNode: "n1"}
		_, err := h.node.Propose(t.Context(), Request{Actor: alice, Command: &fsm.CreateSession{Session: session}})
		if err != nil {
			t.Fatal(err)
		}
		h.setFree(4)
		time.Sleep(2 * diskInterval)
		_, err = h.tryPut("b", time.Second)
		wantKind(t, err, fault.Overloaded)
		_, err = h.node.Propose(t.Context(), Request{Actor: alice, Command: &fsm.UnregisterEntry{Type: record.TypeTool, Key: "a"}})
		if err != nil {
			t.Errorf("a delete on a low disk: %v", err)
		}
		// Sessions expire as always, so they must be kept as always. Whoever finds what fills
		// the disk must be able to change it.
		for _, c := range []fsm.Command{
			&fsm.PutUpstream{Upstream: record.Upstream{Alias: "files", Transport: "stdio", Command: "files"}},
			&fsm.TouchSessions{Touches: []fsm.Touch{{ID: "s", LastActive: 1}}},
			&fsm.MoveSession{ID: "s", To: record.Suspended, ByAdmin: true},
		} {
			if _, err := h.node.Propose(t.Context(), Request{Actor: alice, Command: c}); err != nil {
				t.Errorf("%s on a low disk: %v", fsm.CommandName(c), err)
			}
		}
		h.setFree(50)
		time.Sleep(2 * diskInterval)
		h.put("b")
		if list := h.node.Status().Alarms; len(list) != 0 {
			t.Errorf("alarms with room again: %+v", list)
		}
	})
}

// The leader refuses for every node of the cluster.
func TestLowDiskOfTheLeaderStopsNoWritesElsewhere(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		old := c.leader()
		old.setFree(4)
		c.leader(old.name).put("a")
		_, err := old.tryPut("b", time.Second)
		wantKind(t, err, fault.Overloaded)
		if !strings.Contains(err.Error(), old.name) {
			t.Errorf("%q does not say whose disk it is", err)
		}
		// Where no other has more room it is left alone.
		for _, name := range three {
			c.host(name).setFree(4)
		}
		time.Sleep(5 * diskInterval)
		term := c.leader().node.raft().CurrentTerm()
		time.Sleep(time.Minute)
		if now := c.leader().node.raft().CurrentTerm(); now != term {
			t.Errorf("a minute took the cluster from term %d to %d", term, now)
		}
	})
}

func TestFreeSpaceOfALargeDiskIsNotMeasuredByItsSize(t *testing.T) {
	const gib = 1 << 30
	for _, k := range []struct {
		what        string
		free, total uint64
		want        diskLevel
	}{
		{"a laptop", 40 * gib, 1000 * gib, diskOK},
		{"the same, filled up", 5 * gib, 1000 * gib, diskLow},
		{"and to the last", 2 * gib, 1000 * gib, diskCritical},
		{"a small disk", 1 * gib, 10 * gib, diskOK},
		{"a small disk, almost full", gib / 2, 10 * gib, diskLow},
		{"nobody knows", 0, 0, diskOK},
	} {
		d := disk{free: func() (uint64, uint64, error) { return k.free, k.total, nil }}
		if got, percent, _ := d.measure(); got != k.want {
			t.Errorf("%s: level %d at %.1f %%, want %d", k.what, got, percent, k.want)
		}
	}
}

// Two nodes near a limit would hand leadership to and fro.
func TestDiskBasisLowersTheThresholds(t *testing.T) {
	for free, want := range map[uint64]diskLevel{100 << 20: diskOK, 50 << 20: diskLow, 20 << 20: diskCritical} {
		d := disk{basis: 1 << 30, free: func() (uint64, uint64, error) { return free, 500 << 30, nil }}
		if got, _, _ := d.measure(); got != want {
			t.Errorf("%d bytes are level %d, want %d", free, got, want)
		}
	}
}

func TestDiskThatWasLowHasRoomAgainOnlyWellAboveTheLimit(t *testing.T) {
	var free uint64
	d := disk{free: func() (uint64, uint64, error) { return free, 1000, nil }}
	for _, k := range []struct {
		free uint64 // per mille
		want diskLevel
	}{
		{51, diskOK},
		{50, diskLow},
		{51, diskLow},
		{60, diskLow},
		{61, diskOK},
		{51, diskOK},
		{20, diskCritical},
		{21, diskCritical},
		{31, diskLow},
		{21, diskLow},
		{20, diskCritical},
		{55, diskLow},
		{500, diskOK},
	} {
		free = k.free
		if _, got, percent, _ := d.updateLevel(); got != k.want {
			t.Errorf("at %.1f %%: level %d, want %d", percent, got, k.want)
		}
	}
}

func TestFullDiskGivesLeadershipAwayAndTheBallastUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, func(c *Config) { c.BallastBytes = 1 << 20 })
		defer c.closeAll()
		old := c.leader()
		path := old.fs.PathJoin("data", ballastFile)
		c.eventually("a ballast", func() bool { _, err := old.fs.Stat(path); return err == nil })
		old.setFree(1)
		newer := c.leader(old.name)
		newer.put("a")
		c.eventually("the ballast is given up", func() bool { _, err := old.fs.Stat(path); return err != nil })
		old.setFree(50)
		c.eventually("the ballast is back", func() bool { _, err := old.fs.Stat(path); return err == nil })
	})
}

// Full disks take deletes, and those need a leader.
func TestClusterWhoseDisksAreAllFullHasALeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		c.leader().put("a")
		for _, name := range three {
			c.host(name).setFree(1)
		}
		time.Sleep(5 * diskInterval)
		if err := c.leader().node.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * diskInterval)
		term := c.leader().node.raft().CurrentTerm()
		time.Sleep(time.Minute)
		leader := c.leader()
		if now := leader.node.raft().CurrentTerm(); now != term {
			t.Errorf("a minute took the cluster from term %d to %d", term, now)
		}
		_, err := leader.node.Propose(t.Context(), Request{Actor: alice, Command: &fsm.UnregisterEntry{Type: record.TypeTool, Key: "a"}})
		if err != nil {
			t.Errorf("a delete on full disks: %v", err)
		}
		// Who has room leads, wherever it stands among the voters.
		for _, name := range three {
			h := c.host(name)
			h.setFree(50)
			c.eventually(name+" leads", func() bool { return h.node.leaderEpoch() != nil && h.node.disk.level() == diskOK })
			h.put("on " + name)
			h.setFree(1)
		}
	})
}

// It would give leadership back for its clock, and so on without end.
func TestLeaderWithAFullDiskStaysWhenTheOnlyOtherRoomHasAWrongClock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		fast := c.follower()
		fast.setAhead(time.Hour)
		for _, name := range three {
			if name != fast.name {
				c.host(name).setFree(1)
			}
		}
		c.eventually("the clock is noticed", func() bool { return raised(fast.node.Status().Alarms, AlarmClock) })
		time.Sleep(5 * diskInterval)
		term := c.leader().node.raft().CurrentTerm()
		time.Sleep(time.Minute)
		if now := c.leader().node.raft().CurrentTerm(); now != term {
			t.Errorf("a minute took the cluster from term %d to %d", term, now)
		}
		fast.setAhead(0)
		c.eventually("who has room leads", func() bool { return fast.node.leaderEpoch() != nil })
		if list := fast.node.Status().Alarms; len(list) != 0 {
			t.Errorf("alarms of a node whose clock is right again: %+v", list)
		}
	})
}

// A node that died of a full disk has the ballast to start with, and says what to do
// when even that is not enough.
func TestNodeWithAFullDiskStartsInThePlaceOfItsBallast(t *testing.T) {
	bubble(t, func(t *testing.T) {
		full, hopeless := false, false
		c := newCluster(t, func(c *Config) {
			c.BallastBytes = 1 << 20
			open, fs := c.OpenLog, c.FS
			c.OpenLog = func(dir string) (logstore.Base, error) {
				if _, err := fs.Stat("data/" + ballastFile); full && err == nil || hopeless {
					return nil, syscall.ENOSPC
				}
				return open(dir)
			}
		})
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.put("a")
		c.eventually("a ballast", func() bool { _, err := h.fs.Stat("data/" + ballastFile); return err == nil })
		h.close()
		h.setFree(1)
		full = true
		h.start(1)
		h.mustHave("a", ReadOptions{Mode: Any})
		c.eventually("the alarm", func() bool { return len(h.node.Status().Alarms) == 1 })
		h.close()
		hopeless = true
		err := h.tryStart(1)
		if hint := fault.As(err).Hint; !errors.Is(err, syscall.ENOSPC) || !strings.Contains(hint, "free up space on the file system of data") {
			t.Errorf("a start without any room: %v, hint %q", err, hint)
		}
	})
}

func TestFatalLogErrorStopsTheNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, nil)
		defer c.closeAll()
		old := c.leader()
		old.node.fatal(errTest)
		if got := old.failures(); len(got) != 1 {
			t.Fatalf("fatal was told %v", got)
		}
		_, err := old.tryPut("a", time.Second)
		wantKind(t, err, fault.Unavailable)
		if old.node.Health().Live == nil {
			t.Error("the node says it is alive")
		}
		c.leader(old.name).put("b")
	})
}

func TestMinorityOfTheDigestStopsServing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, func(c *Config) { c.DigestInterval = time.Hour })
		defer c.closeAll()
		wrong := c.leader()
		wrong.put("a")
		index := wrong.node.Meta().Index
		// The two others agree on a digest that the leader does not have.
		servers := wrong.node.servers()
		checks := make([]map[uint64]record.Digest, len(servers))
		for i, s := range servers {
			checks[i] = map[uint64]record.Digest{index: {1}}
			if string(s.ID) == wrong.node.ident.serverID() {
				checks[i][index] = record.Digest{2}
			}
		}
		v, ok := compareChecks(servers, checks, []fsm.Check{{Index: index, Digest: record.Digest{2}}})
		if !ok || v.readOnly || len(v.minority) != 1 {
			t.Fatalf("verdict %+v, %v", v, ok)
		}
		for _, s := range servers {
			wrong.node.sendVerdict(t.Context(), s.ID, v)
		}
		newer := c.leader(wrong.name)
		newer.put("b")
		_, err := wrong.has("a", ReadOptions{Mode: Any})
		wantKind(t, err, fault.Integrity)
		// A restart does not make it right.
		wrong.close()
		wrong.start(3, three...)
		time.Sleep(5 * time.Second)
		_, err = wrong.has("a", ReadOptions{Mode: Any})
		wantKind(t, err, fault.Integrity)
		if wrong.node.leaderEpoch() != nil {
			t.Error("the node whose state is wrong leads")
		}
		// With an empty directory it is right again.
		wrong.close()
		wrong.wipe()
		wrong.start(3, three...)
		c.ready(wrong.name)
		wrong.mustHave("b", ReadOptions{Mode: Linearizable})
	})
}

// The leader has the newest check first. That of the third voter may come last.
func TestVoterWithoutTheNewestCheckIsNotPassedOver(t *testing.T) {
	servers := []raft.Server{{ID: "leader"}, {ID: "wrong"}, {ID: "late"}}
	own := []fsm.Check{{Index: 10, Digest: record.Digest{1}}, {Index: 20, Digest: record.Digest{2}}}
	checks := []map[uint64]record.Digest{{10: {1}, 20: {2}}, {10: {7}, 20: {8}}, {10: {1}}}
	if v, ok := compareChecks(servers, checks, own); !ok || v.index != 10 || v.readOnly || !slices.Equal(v.minority, []raft.ServerID{"wrong"}) {
		t.Errorf("while a voter is late: %+v, %v", v, ok)
	}
	checks[2] = nil // it does not answer, and decides nothing
	if v, ok := compareChecks(servers, checks, own); !ok || v.index != 20 || !v.readOnly {
		t.Errorf("while a voter is away: %+v, %v", v, ok)
	}
}

func TestVoterThatCatchesUpClearsNoDivergence(t *testing.T) {
	servers := []raft.Server{{ID: "leader"}, {ID: "other"}, {ID: "behind"}}
	own := []fsm.Check{{Index: 10, Digest: record.Digest{1}}, {Index: 20, Digest: record.Digest{2}}}
	checks := []map[uint64]record.Digest{{10: {1}, 20: {2}}, {10: {1}, 20: {8}}, {10: {1}}}
	if v, ok := compareChecks(servers, checks, own); ok {
		t.Errorf("while the newest check is open: %+v", v)
	}
	own = append(own, fsm.Check{Index: 30, Digest: record.Digest{3}})
	checks[0][30], checks[1][30] = record.Digest{3}, record.Digest{9}
	if v, ok := compareChecks(servers, checks, own); !ok || v.index != 20 || !v.readOnly {
		t.Errorf("a check later: %+v, %v", v, ok)
	}
}

func TestDigestsOfEqualNodesAgree(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := form(t, func(c *Config) { c.DigestInterval = 5 * time.Second })
		defer c.closeAll()
		for range 5 {
			c.follower().put("k" + time.Now().String()[17:26])
			time.Sleep(5 * time.Second)
		}
		for _, name := range three {
			n := c.host(name).node
			if len(n.fsm.Checks()) < 3 || len(n.alarms.list()) > 0 || n.health.readOnly.Load() {
				t.Errorf("%s: %d checks, alarms %v", name, len(n.fsm.Checks()), n.alarms.list())
			}
		}
	})
}

func TestReadOnlyWithoutAMajorityOfDigests(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.put("a")
		h.node.takeVerdict(verdictRequest{ReadOnly: true})
		_, err := h.tryPut("b", time.Second)
		wantKind(t, err, fault.Unavailable)
		h.mustHave("a", ReadOptions{Mode: Linearizable})
		h.node.takeVerdict(verdictRequest{})
		h.put("b")
	})
}

func TestDamagedStateTakesTheNodeOutOfService(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, nil)
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.node.damaged(errTest)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantKind(t, h.tryRead(ctx, ReadOptions{Mode: Any}), fault.Integrity)
	})
}

func TestNodeThatIsRestartedEachDayIsScrubbed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, func(c *Config) { c.ScrubInterval = time.Minute })
		defer c.closeAll()
		h := c.host("n1")
		scrubs := 0
		for range 8 { // lives that are shorter than the interval
			h.start(1)
			ctx, stop := context.WithTimeout(t.Context(), 25*time.Second)
			if err := h.node.Scrub(ctx); err != nil {
				t.Error(err)
			}
			stop()
			scrubs += int(testutil.ToFloat64(h.node.metrics.scrubs))
			h.close()
		}
		if scrubs < 2 || scrubs > 4 {
			t.Errorf("%d scrubs in more than three intervals", scrubs)
		}
	})
}

func TestStateIsScrubbedAgainAndAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, func(c *Config) { c.ScrubInterval = 10 * time.Second })
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.put("a")
		h.node.tasks.Go(func() { _ = h.node.Scrub(h.node.closing) })
		c.eventually("two scrubs", func() bool { return testutil.ToFloat64(h.node.metrics.scrubs) >= 2 })
		if list := h.node.Status().Alarms; len(list) != 0 {
			t.Errorf("alarms of a sound state: %+v", list)
		}
	})
}

// Otherwise the node would delete and recreate the file every second, and reject requests in between.
func TestBallastIsNotRecreatedIfItWouldFillTheDisk(t *testing.T) {
	const total, ballast = 8 << 20, 1 << 20
	for free, want := range map[uint64]bool{ballast: false, ballast + total/20: false, 2 * ballast: true} {
		d := &disk{fs: vfs.NewMem(), ballast: ballast, free: func() (uint64, uint64, error) { return free, total, nil }}
		level, percent, err := d.measure()
		if err == nil {
			err = d.balance(level, percent)
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := d.fs.Stat(ballastFile); (err == nil) != want {
			t.Errorf("with %d bytes free, recreated: %v, want %v", free, err == nil, want)
		}
	}
	d := &disk{fs: vfs.NewMem(), ballast: ballast, free: func() (uint64, uint64, error) { return 0, 0, syscall.EIO }}
	level, percent, _ := d.measure()
	if err := d.balance(level, percent); err != nil || !d.noRoom {
		t.Errorf("with unknown free space, balance returned %v, and postponed the ballast: %v", err, d.noRoom)
	}
}

func TestFullDiskInTheLastStepOfARestoreIsAConflict(t *testing.T) {
	full := false
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full && op.Kind == errorfs.OpRename {
			return syscall.ENOSPC
		}
		return nil
	}))
	s, err := StageRestore(OfflineConfig{Dir: "data", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := errors.Join(s.Begin(), fs.MkdirAll(fs.PathJoin(s.NewDir(), stateDir), 0o700)); err != nil {
		t.Fatal(err)
	}
	full = true
	_, err = s.Commit()
	wantKind(t, err, fault.Conflict)
}

func TestDiskWarningPrecedesTheFirstLevel(t *testing.T) {
	for free, want := range map[uint64]bool{16: false, 15: true, 6: true, 5: false} {
		n := &Node{disk: &disk{free: func() (uint64, uint64, error) { return free, 100, nil }}}
		if _, _, _, err := n.disk.updateLevel(); err != nil || (n.DiskWarning() != "") != want {
			t.Errorf("with %d%% free: warning %q, error %v", free, n.DiskWarning(), err)
		}
	}
}

// The free space shows neither a quota nor a lack of inodes.
func TestNodeAtItsQuotaStartsInThePlaceOfItsBallast(t *testing.T) {
	bubble(t, func(t *testing.T) {
		full, hopeless := false, false
		c := newCluster(t, func(c *Config) {
			c.BallastBytes = 1 << 20
			open, fs := c.OpenLog, c.FS
			c.OpenLog = func(dir string) (logstore.Base, error) {
				_, err := fs.Stat("data/" + ballastFile)
				if full && err == nil || hopeless {
					return nil, syscall.EDQUOT
				}
				return open(dir)
			}
		})
		defer c.closeAll()
		h := c.host("n1")
		h.start(1)
		c.ready("n1")
		h.put("a")
		c.eventually("a ballast", func() bool { _, err := h.fs.Stat("data/" + ballastFile); return err == nil })
		h.close()
		full = true
		h.start(1)
		h.mustHave("a", ReadOptions{Mode: Any})
		h.close()
		hopeless = true
		err := h.tryStart(1)
		if hint := fault.As(err).Hint; !strings.Contains(hint, "raise its quota") {
			t.Errorf("a start without any room: %v, hint %q", err, hint)
		}
	})
}
