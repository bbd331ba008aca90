package process

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

const (
	mebibyte     = 1 << 20
	testDiskSize = 100 * mebibyte // with a warning at 15 MiB, and a reserve of 5 MiB
)

// A testDisk is a Runner whose disk holds one directory and some foreign data. The test triggers each check.
type testDisk struct {
	t       *testing.T
	runner  *Runner
	root    string
	foreign int64  // bytes
	inodes  uint64 // 0 means no limit
}

func newTestDisk(t *testing.T, foreignMiB int64) *testDisk {
	d := &testDisk{t: t, root: t.TempDir(), foreign: foreignMiB * mebibyte}
	d.runner = NewRunner(Config{SandboxDir: d.root, Disk: Disk{
		Levels: func(total uint64) (warning, reserve uint64) { return total / 100 * 15, total / 100 * 5 },
		space: func() (free, total, freeFiles, files uint64, err error) {
			size, _ := measureDirs([]string{d.root})
			return uint64(d.free()), testDiskSize, d.inodes - min(uint64(size.files), d.inodes), d.inodes, nil
		},
	}})
	t.Cleanup(d.runner.close)
	return d
}

func (d *testDisk) free() int64 {
	size, _ := measureDirs([]string{d.root})
	return max(testDiskSize-d.foreign-size.bytes, 0)
}

func (d *testDisk) home(user string) string { return filepath.Join(d.root, user) }

func userTenant(user string) Tenant {
	return Tenant{Upstream: "notes", User: record.Principal{Subject: user}}
}

// A testShell is a child that runs each line of its input.
type testShell struct {
	*Process
	disk  *testDisk
	lines *Lines
}

func (d *testDisk) tryStart(user string) (*testShell, error) {
	reservation, err := d.runner.Reserve(userTenant(user))
	if err != nil {
		return nil, err
	}
	defer reservation.End()
	if err := os.MkdirAll(d.home(user), 0o700); err != nil {
		return nil, err
	}
	script := `while read -r line; do eval "$line"; echo; done`
	p, err := d.runner.Start(Command{Path: "/bin/sh", Args: []string{"-c", script}, Dir: d.home(user)}, new(Log), nil)
	if err != nil {
		return nil, err
	}
	d.t.Cleanup(p.Close)
	p.dirs = []string{d.home(user)}
	reservation.Attach(p)
	return &testShell{Process: p, disk: d, lines: NewLines(p, 1<<10)}, nil
}

func (d *testDisk) start(user string) *testShell {
	d.t.Helper()
	s, err := d.tryStart(user)
	if err != nil {
		d.t.Fatalf("%s cannot start: %v", user, err)
	}
	return s
}

// run runs a command, and then checks the disk. It reports whether the child is still allowed to run.
func (s *testShell) run(command string) bool {
	if s.Send(s.disk.t.Context(), []byte(command)) == nil {
		_, _ = s.lines.Next()
	}
	s.disk.runner.disk.check()
	return s.Eviction() == nil
}

func (s *testShell) append(file string, kibibytes int) bool {
	return s.run(fmt.Sprintf("head -c %d /dev/urandom >> %s", kibibytes<<10, file))
}

// untilEvicted repeats step, and fails if the disk reaches the reserve first.
func (s *testShell) untilEvicted(step func() bool) {
	s.disk.t.Helper()
	for step() {
		if space, _ := s.disk.runner.c.Disk.read(""); space.free <= 5*mebibyte {
			s.disk.t.Fatal("the child has reached the reserve")
		}
	}
	<-s.Done()
}

func TestAGrowingHomeStopsOnlyItsTenant(t *testing.T) {
	d := newTestDisk(t, 60)
	large := d.start("large")
	large.append("archive", 14<<10)
	notes := d.start("notes")
	downloads := d.start("downloads")
	downloads.untilEvicted(func() bool {
		notes.append("notes", 4)
		large.run("true")
		return downloads.append("file", 1<<10)
	})
	if !notes.append("notes", 4) || !large.run("true") {
		t.Errorf("a bystander was stopped: %+v", d.runner.Evictions())
	}
	d.start("newcomer")
	if list := d.runner.Evictions(); len(list) != 1 || list[0].Tenant != userTenant("downloads") || !list[0].Held {
		t.Errorf("evictions: %+v", list)
	}

	_, err := d.tryStart("downloads")
	if hold, ok := errors.AsType[*Eviction](err); !ok || hold.Trouble != OverDisk {
		t.Errorf("the next start: %v", err)
	}
	if err := os.Remove(d.home("downloads") + "/file"); err != nil {
		t.Fatalf("the home was deleted: %v", err)
	}
	d.start("downloads")
}

func TestAHoldEndsWithTheFilesAlthoughTheDiskStaysScarce(t *testing.T) {
	d := newTestDisk(t, 86)
	s := d.start("ann")
	s.untilEvicted(func() bool { return s.append("file", 512) })
	if err := os.RemoveAll(d.home("ann")); err != nil {
		t.Fatal(err)
	}
	if !d.start("ann").append("notes", 4) {
		t.Error("the tenant was stopped again")
	}
}

func TestARestartGainsNoAllowance(t *testing.T) {
	d := newTestDisk(t, 86)
	for d.free() > 5*mebibyte {
		s, err := d.tryStart("ann")
		if err != nil {
			return
		}
		s.append("file", 700)
		s.Stop()
	}
	t.Error("short-lived processes have reached the reserve")
}

func TestAHomeOverItsShareIsHeldAtTheWarningLevel(t *testing.T) {
	d := newTestDisk(t, 20)
	s := d.start("ann")
	if !s.run("fallocate -l 52M file") {
		t.Fatal("it was stopped on a disk with room")
	}
	d.foreign = 34 * mebibyte
	if s.run("true") || !strings.Contains(s.Eviction().Reason, "more than half") {
		t.Errorf("eviction: %v", s.Eviction())
	}
}

func TestAnotherProgramThatFillsTheDiskStopsNobody(t *testing.T) {
	d := newTestDisk(t, 60)
	s := d.start("ann")
	s.append("archive", 10<<10)
	for ; d.free() > mebibyte; d.foreign += mebibyte {
		if !s.append("notes", 4) {
			t.Fatalf("with %d bytes free: %v", d.free(), s.Eviction())
		}
	}
}

func TestEarlierGrowthStopsNobodyWhenTheRoomShrinks(t *testing.T) {
	d := newTestDisk(t, 85)
	s := d.start("ann")
	s.run("true")
	s.append("package", 1500)
	for ; d.free() > 6*mebibyte; d.foreign += mebibyte {
		if !s.append("notes", 4) {
			t.Fatalf("with %d bytes free: %v", d.free(), s.Eviction())
		}
	}
}

func TestRewritesAreNotBlamedForAnotherProgramsFiles(t *testing.T) {
	d := newTestDisk(t, 80)
	s := d.start("ann")
	for ; d.free() > 11*mebibyte; d.foreign += mebibyte {
		if !s.run("dd if=/dev/urandom of=database bs=1M count=1 conv=notrunc status=none") {
			t.Fatalf("with %d bytes free: %v", d.free(), s.Eviction())
		}
	}
}

func TestADaemonBelongsToTheChildThatStartedIt(t *testing.T) {
	d := newTestDisk(t, 0)
	for _, sampled := range []bool{true, false} {
		s := d.start("ann")
		if err := s.Send(t.Context(), []byte(`(setsid sh -c 'echo $$; exec sleep 600' &) | head -n 1`)); err != nil {
			t.Fatal(err)
		}
		line, _ := s.lines.Next()
		daemon, err := strconv.Atoi(string(line))
		if err != nil {
			t.Fatal(err)
		}
		if sampled {
			d.runner.sample()
			if !slices.Contains(s.members(), daemon) {
				t.Errorf("the family %v lacks the daemon %d", s.members(), daemon)
			}
		}
		s.Stop()
		for began := time.Now(); ; {
			d.runner.sample()
			fields := stat(strconv.Itoa(daemon))
			if fields == nil || string(fields[statState]) == "Z" {
				break
			}
			if time.Since(began) > 10*time.Second {
				signalGroup(daemon, syscall.SIGKILL)
				t.Fatal("the daemon has outlived the child")
			}
		}
	}
}

func TestWritesOutsideTheHomeCount(t *testing.T) {
	d := newTestDisk(t, 80)
	notes := d.start("notes")
	s := d.start("exports")
	s.append("log", 1<<10)
	s.untilEvicted(func() bool {
		notes.append("notes", 4)
		return s.run("echo >> log; head -c 512K /dev/urandom >> ../export")
	})
	if !strings.Contains(s.Eviction().Reason, "outside its home") || notes.Eviction() != nil {
		t.Errorf("evictions: %+v", d.runner.Evictions())
	}
	if err := os.Remove(d.root + "/export"); err != nil {
		t.Fatal(err)
	}
	d.start("exports")
}

func TestEmptyFilesCountWhenInodesAreScarce(t *testing.T) {
	d := newTestDisk(t, 0)
	d.inodes = 500
	s := d.start("ann")
	s.untilEvicted(func() bool { return s.run(`for i in 1 2 3 4 5 6 7 8; do n=$((n+1)); : > $n; done`) })
}

func TestNoMixOfWritersReachesTheReserve(t *testing.T) {
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 0))
		d := newTestDisk(t, 78+random.Int64N(10))
		notes := d.start("notes")
		var writers []*testShell
		for i := range 2 + random.IntN(3) {
			writers = append(writers, d.start(fmt.Sprint("writer", i)))
		}
		for len(writers) > 0 {
			i := random.IntN(len(writers))
			file := []string{"file", "file", "../export"}[random.IntN(3)]
			if !writers[i].append(file, 64+random.IntN(448)) {
				writers = append(writers[:i], writers[i+1:]...)
			}
			if !notes.append("notes", 1) || d.free() <= 5*mebibyte {
				t.Fatalf("seed %d: %d bytes are free, and the evictions are %+v", seed, d.free(), d.runner.Evictions())
			}
		}
	}
}
