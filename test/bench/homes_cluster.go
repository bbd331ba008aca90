package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// The nodes of a homesCluster.
const (
	entryNode  = iota // leads, and receives all calls
	sourceNode        // has the bystander's home; has the measured homes before the move and after the restore
	targetNode        // receives the move, and is then killed
)

// The upstreams of a homesCluster.
const (
	measuredUpstream = iota
	bystanderUpstream
)

// sampledOwners is the largest number of owners who call during a step.
const sampledOwners = 4

var errBackupsBusy = errors.New("the leader is working on the backups")

// A homesCluster has the homes of a homesCase, each with a running process.
type homesCluster struct {
	*tinyCluster
	owners    []*tinyUser
	bystander *tinyUser

	backups  string   // the destination
	original string   // a copy of the measured homes
	ids      []string // the names of the measured homes
}

func startHomesCluster(ctx context.Context, o options, homes homesCase) (*homesCluster, error) {
	backups, err := os.MkdirTemp("", "bench-homes-")
	if err != nil {
		return nil, err
	}
	o.config = fmt.Sprintf(widthConfig, backups)
	tiny, err := startTinyCluster(ctx, o, nodes, 0)
	if err != nil {
		_ = os.RemoveAll(backups)
		return nil, err
	}
	tiny.cleanups = slices.Insert(tiny.cleanups, 0, func() { _ = os.RemoveAll(backups) }) // after the nodes have stopped

	c := &homesCluster{tinyCluster: tiny, backups: backups, original: tiny.file("original")}
	if err := c.setUp(ctx, homes); err != nil {
		err = fmt.Errorf("%w\n%s", err, c.logs())
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *homesCluster) setUp(ctx context.Context, homes homesCase) error {
	if err := awaitVoters(ctx, c.widthNode); err != nil {
		return err
	}
	if err := c.run(ctx, "", "", "cluster", "leader", "transfer", "--to", nodeName(entryNode)); err != nil {
		return err
	}
	bystanders, err := c.createHomes(ctx, bystanderUpstream, 1)
	if err != nil {
		return err
	}
	c.bystander = bystanders[0]

	// The leader can be taking its first backup.
	if err := waitFor(ctx, time.Minute, func() error { return c.backUp(ctx) }); err != nil {
		return err
	}
	c.owners, err = c.createHomes(ctx, measuredUpstream, homes.homes)
	if err != nil {
		return err
	}
	return c.fillHomes(ctx, homes)
}

// createHomes adds an upstream, and returns new users whose homes and processes are on sourceNode.
func (c *homesCluster) createHomes(ctx context.Context, upstream, count int) ([]*tinyUser, error) {
	alias := tinyAlias(upstream)
	if err := c.run(ctx, "", "", "upstreams", "add", alias, "--command", "create"); err != nil {
		return nil, err
	}
	users, err := c.connect(ctx, count)
	if err != nil {
		return nil, err
	}
	if err := callEach(ctx, users, upstream); err != nil {
		return nil, err
	}
	for _, from := range []int{entryNode, targetNode} {
		if err := c.run(ctx, "", "", "upstreams", "files", alias, "--node", nodeName(from), "--to", nodeName(sourceNode)); err != nil {
			return nil, err
		}
	}
	return users, callEach(ctx, users, upstream)
}

func callEach(ctx context.Context, users []*tinyUser, upstream int) error {
	return forUsers(ctx, len(users), 0, func(ctx context.Context, i int) error { return users[i].call(ctx, entryNode, upstream) })
}

// homesOn returns the directory with the measured homes of a node.
func (c *homesCluster) homesOn(node int) string {
	return filepath.Join(c.file(nodeName(node)), "sandbox", "files", tinyAlias(measuredUpstream))
}

// fillHomes writes random files to the measured homes, and copies the homes to c.original.
func (c *homesCluster) fillHomes(ctx context.Context, homes homesCase) error {
	notes, err := filepath.Glob(filepath.Join(c.homesOn(sourceNode), "*", "note"))
	if err != nil {
		return err
	}
	if len(notes) != homes.homes {
		return fmt.Errorf("%s has %d homes, want %d", c.homesOn(sourceNode), len(notes), homes.homes)
	}
	for _, note := range notes {
		home := filepath.Dir(note)
		c.ids = append(c.ids, filepath.Base(home))
		for i := range homes.files {
			if err := writeRandom(filepath.Join(home, fmt.Sprint("data", i)), homes.fileBytes); err != nil {
				return err
			}
		}
	}
	return c.pipeTar(ctx, c.homesOn(sourceNode), c.original)
}

func writeRandom(name string, size int64) error {
	file, err := os.Create(name)
	if err != nil {
		return err
	}
	if _, err := io.CopyN(file, rand.Reader, size); err != nil {
		file.Close()
		return err
	}
	return file.Close()
}

// pipeTar copies the measured homes in from to the new directory to, and syncs the file system.
func (c *homesCluster) pipeTar(ctx context.Context, from, to string) error {
	const script = `from=$0 to=$1 && shift && mkdir "$to" && tar -C "$from" -cf - "$@" | tar -C "$to" -xf - && sync -f "$to"`
	return runProgram(ctx, "bash", slices.Concat([]string{"-o", "pipefail", "-c", script, from, to}, c.ids)...)
}

// copyWithTar returns the time that pipeTar needs for the measured homes.
func (c *homesCluster) copyWithTar(ctx context.Context) (time.Duration, error) {
	if err := runProgram(ctx, "sync", "-f", c.dir); err != nil {
		return 0, err
	}
	began := time.Now()
	err := c.pipeTar(ctx, c.original, c.file(fmt.Sprint("tar", c.next())))
	return time.Since(began), err
}

func runProgram(ctx context.Context, program string, args ...string) error {
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%.600s", program, err, out)
	}
	return nil
}

func (c *homesCluster) sampleOfOwners() []*tinyUser {
	return c.owners[:min(len(c.owners), sampledOwners)]
}

// idle is the step that shows the figures without an operation.
func (c *homesCluster) idle(ctx context.Context) error {
	sleepUntil(ctx, time.Now().Add(3*time.Second))
	return ctx.Err()
}

func (c *homesCluster) backUp(ctx context.Context) error {
	err := c.run(ctx, "", "", "backup", "run")
	exit, hasExited := errors.AsType[*exec.ExitError](err)
	if hasExited && exit.ExitCode() == fault.Conflict.Exit() {
		return errBackupsBusy
	}
	return err
}

// checkArchives returns an error unless the destination has exactly one archive of each measured home.
func (c *homesCluster) checkArchives(context.Context) error {
	for _, id := range c.ids {
		archives, err := filepath.Glob(filepath.Join(c.backups, "v1", "*", "homes", tinyAlias(measuredUpstream), id, "*.home"))
		if err != nil {
			return err
		}
		if len(archives) != 1 {
			return fmt.Errorf("home %s has %d archives, want 1", id, len(archives))
		}
	}
	return nil
}

func (c *homesCluster) move(ctx context.Context) error {
	return c.run(ctx, "", "", "upstreams", "files", tinyAlias(measuredUpstream), "--node", nodeName(sourceNode), "--to", nodeName(targetNode))
}

func (c *homesCluster) checkMoved(ctx context.Context) error { return c.checkHomes(ctx, targetNode) }

// killTarget kills the node with the measured homes, once the source of the move has deleted its copies.
func (c *homesCluster) killTarget(ctx context.Context) error {
	err := waitFor(ctx, time.Minute, func() error {
		notes, _ := filepath.Glob(filepath.Join(c.homesOn(sourceNode), "*", "note")) // the pattern is valid
		if len(notes) > 0 {
			return fmt.Errorf("the source of the move still has %d homes", len(notes))
		}
		return nil
	})
	if err != nil {
		return err
	}
	target := c.procs[targetNode]
	if err := target.Process.Kill(); err != nil {
		return err
	}
	_ = target.Wait() // it reports the signal
	c.procs = c.procs[:targetNode]
	return nil
}

func (c *homesCluster) restore(ctx context.Context) error {
	return c.run(ctx, "", "", "upstreams", "files", "--node", nodeName(targetNode), "--restore", "--to", nodeName(sourceNode))
}

func (c *homesCluster) checkRestored(ctx context.Context) error { return c.checkHomes(ctx, sourceNode) }

// checkHomes returns an error unless a node has the original contents of all measured homes, and their owners can call.
func (c *homesCluster) checkHomes(ctx context.Context, node int) error {
	for _, id := range c.ids {
		if err := runProgram(ctx, "diff", "-rq", filepath.Join(c.original, id), filepath.Join(c.homesOn(node), id)); err != nil {
			return err
		}
	}
	return callEach(ctx, c.sampleOfOwners(), measuredUpstream)
}

// resetPeakMemory sets the peak of each node to its current resident memory; see proc_pid_clear_refs(5).
func (c *homesCluster) resetPeakMemory() error {
	for _, node := range c.procs {
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", node.Process.Pid), []byte("5"), 0o200); err != nil {
			return err
		}
	}
	return nil
}

// peakMemory returns the largest resident memory of any node since resetPeakMemory, in MiB.
func (c *homesCluster) peakMemory() (float64, error) {
	var largest float64
	for _, node := range c.procs {
		peak, err := residentMiB(node.Process.Pid, "VmHWM")
		if err != nil {
			return 0, err
		}
		largest = max(largest, peak)
	}
	return largest, nil
}
