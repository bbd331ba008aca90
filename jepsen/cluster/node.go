package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/jepsen/cachefs"
	"github.com/mcpraft/mcpraft/jepsen/cgroup"
	"github.com/mcpraft/mcpraft/jepsen/clock"
	"github.com/mcpraft/mcpraft/jepsen/network"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Node is a place for one process at a time. The nemesis and the end of the run
// are the only ones who start and stop it.
type Node struct {
	network.Address

	Name    string
	cluster *Cluster
	dir     string
	client  *adminapi.Client
	clock   *os.File
	small   bool          // its disk is a file system in memory
	cache   *cachefs.Disk // nil: its disk keeps everything
	tasks   *cgroup.Group // nil without Config.Cgroups, and before the first start

	mu       sync.Mutex
	process  *process
	excused  bool // it may end by itself
	unasked  []string
	starts   int
	awaiting sync.WaitGroup
}

// Disk is the file system of the node, Data its data directory on it.
func (n *Node) Disk() string { return filepath.Join(n.dir, "disk") }

// Data is the data directory.
func (n *Node) Data() string { return filepath.Join(n.Disk(), "data") }

// sandboxDir returns the directory for the homes of stdio servers. It shares the node's disk, as it
// does by default, but it is outside the data directory, so that Wipe loses no user's files.
func (n *Node) sandboxDir() string { return filepath.Join(n.Disk(), "sandbox") }

// Log is the file with the output of all its processes.
func (n *Node) Log() string { return filepath.Join(n.cluster.c.Dir, "logs", n.Name+".log") }

// Client asks this node as an administrator.
func (n *Node) Client() *adminapi.Client { return n.client }

// Start starts a process unless one runs.
func (n *Node) Start() error { return n.StartTo("") }

// StartTo is Start with failpoints set, as package failpoint writes them; the binary
// must have been built with them. The next process has none.
func (n *Node) StartTo(failpoints string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process != nil && n.process.running() {
		return nil
	}
	args := []string{"server", "--config", filepath.Join(n.dir, "node.yaml")}
	for key, value := range n.cluster.c.Settings {
		args = append(args, "--set", key+"="+value)
	}
	env := []string{"HOME=" + n.dir, "TMPDIR=" + n.dir, "PATH=" + os.Getenv("PATH"), clock.Env + "=" + n.clock.Name()}
	env = append(env, "SSL_CERT_FILE="+filepath.Join(n.cluster.c.Dir, "ca.crt")) // see ServerCertificate
	if failpoints != "" {
		env = append(env, failpoint.Variable+"="+failpoints)
	}
	program, err := n.program()
	if err != nil {
		return err
	}
	inside := func(start func() error) error { return n.cluster.c.Network.Start(n.Name, start) }
	p, err := launch(n.Log(), n.dir, env, inside, program, args...)
	if err != nil {
		return fmt.Errorf("starting %s: %w", n.Name, err)
	}
	n.process = p
	n.starts++
	n.cluster.c.Network.Started(n.Name, p.pid)
	n.awaiting.Go(func() { n.watch(p) })
	return nil
}

// watch notes that a process ends although nobody wants it to.
func (n *Node) watch(p *process) {
	<-p.ended
	if p.expected() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.excused {
		n.unasked = append(n.unasked, fmt.Sprintf("%s ended by itself (%v):\n%s", n.Name, p.state, lastLines(n.Log(), 15)))
	}
}

// Unasked is how often a process of this node has ended by itself when it had no
// reason to, in words.
func (n *Node) Unasked() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append([]string(nil), n.unasked...)
}

// Excuse says whether the node has a reason to end by itself from now on, as with
// a broken disk.
func (n *Node) Excuse(excused bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.excused = excused
}

func (n *Node) current() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

// Running reports whether a process runs, be it paused.
func (n *Node) Running() bool { p := n.current(); return p != nil && p.running() }

// PID is that of its process, or of the last one.
func (n *Node) PID() int {
	if p := n.current(); p != nil {
		return p.pid
	}
	return 0
}

// LastWords is the end of what its last process has said.
func (n *Node) LastWords() string { return lastLines(n.Log(), 12) }

// Kill is kill -9.
func (n *Node) Kill() {
	if p := n.current(); p != nil {
		p.kill()
	}
	n.awaiting.Wait()
}

// Pause is SIGSTOP, Resume SIGCONT.
func (n *Node) Pause() error { return n.signal(syscall.SIGSTOP) }

// Resume ends a Pause.
func (n *Node) Resume() error { return n.signal(syscall.SIGCONT) }

func (n *Node) signal(s syscall.Signal) error {
	p := n.current()
	if p == nil {
		return os.ErrProcessDone
	}
	return p.signal(s)
}

// Stop asks the process to end in order, and kills it when ctx ends first.
func (n *Node) Stop(ctx context.Context) error {
	p := n.current()
	if p == nil {
		return nil
	}
	p.expect()
	_ = p.signal(syscall.SIGTERM)
	select {
	case <-p.ended:
		return nil
	case <-ctx.Done():
		p.kill()
		return fmt.Errorf("%s did not end in order: killed", n.Name)
	}
}

// Ended waits until the process has ended by itself; false when ctx ends first.
func (n *Node) Ended(ctx context.Context) bool {
	p := n.current()
	select {
	case <-p.ended:
		return true
	case <-ctx.Done():
		return false
	}
}

// Wipe removes the data of a stopped node. The removal is durable, so that a power failure cannot
// restore some of the files.
func (n *Node) Wipe() error {
	if n.Running() {
		return fmt.Errorf("%s runs: its disk cannot be taken", n.Name)
	}
	return n.removeDurably(n.Data())
}

// Fill uses up the free space of the node's disk until free is called, and returns its size in bytes. It
// leaves no file open, because a power failure unmounts the disk.
func (n *Node) Fill() (written int, free func() error, err error) {
	path := filepath.Join(n.Disk(), "filler")
	file, err := os.Create(path)
	if err != nil {
		return 0, nil, err
	}
	defer file.Close()
	free = func() error { return n.removeDurably(path) }
	for block := make([]byte, 64<<10); ; {
		count, err := file.Write(block)
		written += count
		if errors.Is(err, syscall.ENOSPC) {
			return written, free, nil
		}
		if err != nil {
			return 0, nil, errors.Join(err, free())
		}
	}
}

// removeDurably removes an entry of the disk's root directory, if it exists.
func (n *Node) removeDurably(path string) error {
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	dir, err := os.Open(n.Disk())
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

// mount gives the node a disk of its own, if it has a size.
func (n *Node) mount(size int64, cached bool) (err error) {
	switch {
	case size == 0:
		return nil
	case cached:
		n.cache, err = cachefs.Mount(n.Disk(), size)
	default:
		err = mountSmall(n.Disk(), size)
	}
	n.small = err == nil
	return err
}

func (n *Node) unmount() error {
	switch {
	case !n.small:
		return nil
	case n.cache != nil:
		return n.cache.Close()
	default:
		return unmount(n.Disk())
	}
}

// LosePower takes what was not synced from the disk of a node that does not run; each
// page of it is kept with probability kept. The cluster must have been made with
// disks that can.
func (n *Node) LosePower(rng *rand.Rand, kept float64) (cachefs.Loss, error) {
	if n.Running() {
		return cachefs.Loss{}, fmt.Errorf("%s runs: its disk cannot lose anything", n.Name)
	}
	return n.cache.Fail(rng, kept)
}

// DelaySync makes each fsync of the node take that much longer, if its disk can;
// 0 ends it.
func (n *Node) DelaySync(more time.Duration) bool {
	if n.cache == nil {
		return false
	}
	n.cache.Delay(more)
	return true
}

// Delayed is how many fsyncs DelaySync has made longer so far.
func (n *Node) Delayed() int64 { return n.cache.Delayed() }

// damaged is what a node says before it ends when its disk holds what it cannot
// use, and only an empty one helps.
var damaged = regexp.MustCompile(`empty its data directory|data directory aside|re-seed|is damaged|checksum mismatch`)

// needsEmptyDisk is the reason why the last process ended, if only an empty disk
// helps.
func (n *Node) needsEmptyDisk() string {
	return damaged.FindString(n.LastWords())
}

func (n *Node) makeClock() error {
	f, err := os.OpenFile(filepath.Join(n.dir, "clock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	n.clock = f
	return errors.Join(f.Truncate(8), n.SetClock(0))
}

// SetClock has the wall clock of the node go ahead by d from now on. It works with
// binaries that package clock has built.
func (n *Node) SetClock(d time.Duration) error {
	var b [8]byte
	binary.NativeEndian.PutUint64(b[:], uint64(d))
	_, err := n.clock.WriteAt(b[:], 0)
	return err
}
