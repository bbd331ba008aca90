package cluster

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/mcpraft/mcpraft/jepsen/cachefs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// What a node says in the end decides whether an operator would give it an empty
// disk, or only start it again.
func TestOnlyANodeWhoseDataIsDamagedNeedsAnEmptyDisk(t *testing.T) {
	for text, want := range map[string]bool{
		"error: entry 7 of the log is damaged on disk\nhint: empty its data directory and let it join again":                                      true,
		"hint: check the disk; a node whose state is damaged is re-seeded from its peers":                                                         true,
		"error: the state does not open: object size mismatch\nhint: the disk is full or damaged: make room, or re-seed this node from its peers": true,
		"error: the state is at entry 7, which is not in the log (entries 9 to 12)\nhint: move the data directory aside and restart the node":     true,
		"error: raft log: store entries 5 to 6: input/output error\nhint: repair the disk, then start the node again: it re-reads its log":        false,
		"level=INFO msg=stopped": false,
	} {
		dir := t.TempDir()
		n := &Node{Name: "n1", cluster: &Cluster{c: Config{Dir: dir}}}
		if err := os.MkdirAll(filepath.Dir(n.Log()), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(n.Log(), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := n.needsEmptyDisk() != ""; got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}

func nodeWithCachedDisk(t *testing.T) *Node {
	if runtime.GOOS != "linux" {
		t.Skip("cached disks require Linux")
	}
	if err := cachefs.Usable(); err != nil || os.Geteuid() != 0 {
		prereq.Missing(t, "cannot use /dev/fuse (user %d, error %v); run the test as root on a machine with FUSE", os.Geteuid(), err)
	}
	n := &Node{dir: t.TempDir()}
	if err := errors.Join(os.Mkdir(n.Disk(), 0o700), n.mount(1<<20, true)); err != nil {
		prereq.Missing(t, "cannot mount a FUSE disk: %v; run the test with the capability CAP_SYS_ADMIN", err)
	}
	t.Cleanup(func() { _ = n.unmount() })
	return n
}

func TestAFullDiskCanLosePower(t *testing.T) {
	n := nodeWithCachedDisk(t)
	_, free, err := n.Fill()
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 1))
	if _, err := n.cache.Fail(rng, 1); err != nil {
		t.Fatal(err)
	}
	if err := free(); err != nil {
		t.Fatal(err)
	}
	if _, err := n.cache.Fail(rng, 0); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(n.Disk()); len(left) > 0 || err != nil {
		t.Errorf("the disk has %v: %v", left, err)
	}
}

func TestWipeSurvivesAPowerFailure(t *testing.T) {
	n := nodeWithCachedDisk(t)
	dir, err := os.Open(n.Disk())
	if err = errors.Join(err, os.Mkdir(n.Data(), 0o700), dir.Sync(), dir.Close(), n.Wipe()); err != nil {
		t.Fatal(err)
	}
	if _, err := n.cache.Fail(rand.New(rand.NewPCG(1, 1)), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(n.Data()); !os.IsNotExist(err) {
		t.Errorf("the data directory is back: %v", err)
	}
}
