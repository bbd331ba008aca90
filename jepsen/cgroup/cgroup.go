// Package cgroup limits the tasks of a node and its descendants, as a container's PID limit does.
// It uses the pids controller of cgroup v1 or v2, and needs root on Linux.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const mountPoint = "/sys/fs/cgroup"

// removeTimeout limits how long Remove waits for the last task to exit.
const removeTimeout = 10 * time.Second

// A Group is a cgroup with the pids controller.
type Group struct{ dir string }

// New creates a group without a limit. The caller must call [Group.Remove].
func New() (*Group, error) {
	parent, err := findParent()
	if err != nil {
		return nil, fmt.Errorf("cannot create a cgroup: %w", err)
	}
	dir, err := os.MkdirTemp(parent, "mcpraft-test-")
	if err != nil {
		return nil, fmt.Errorf("cannot create a cgroup: %w", err)
	}
	return &Group{dir: dir}, nil
}

// Usable returns an error if this process cannot create a group.
func Usable() error {
	group, err := New()
	if err != nil {
		return err
	}
	return group.Remove()
}

// findParent returns the cgroup nearest to this process whose children have the pids controller.
func findParent() (string, error) {
	memberships, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	unified := "/"
	for line := range strings.Lines(string(memberships)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(rest, ":")
		switch controllers {
		case "pids":
			return filepath.Join(mountPoint, "pids", path), nil
		case "":
			unified = path
		}
	}
	for dir := filepath.Join(mountPoint, unified); strings.HasPrefix(dir, mountPoint); dir = filepath.Dir(dir) {
		enabled, err := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control"))
		if err == nil && slices.Contains(strings.Fields(string(enabled)), "pids") {
			return dir, nil
		}
	}
	return "", errors.New("the pids controller is not enabled")
}

// Script returns a shell script that joins the group, and then executes program with the script's
// arguments. The program retains the script's process ID, and never runs outside the group.
func (g *Group) Script(program string) string {
	procs := filepath.Join(g.dir, "cgroup.procs")
	return fmt.Sprintf("#!/bin/sh\necho $$ >%s && exec %s \"$@\"\n", quote(procs), quote(program))
}

func quote(word string) string {
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// Limit allows the group's current tasks and room more. It returns the limit.
func (g *Group) Limit(room int64) (int64, error) {
	current, err := g.read("pids.current", "")
	if err != nil {
		return 0, err
	}
	limit := current + room
	return limit, g.setMax(strconv.FormatInt(limit, 10))
}

// Unlimit removes the limit.
func (g *Group) Unlimit() error { return g.setMax("max") }

func (g *Group) setMax(value string) error {
	return os.WriteFile(filepath.Join(g.dir, "pids.max"), []byte(value), 0o600)
}

// Denied returns how often the kernel has denied the group a new task.
func (g *Group) Denied() (int64, error) { return g.read("pids.events", "max ") }

// read returns the number that follows prefix in the first line of a file.
func (g *Group) read(file, prefix string) (int64, error) {
	text, err := os.ReadFile(filepath.Join(g.dir, file))
	if err != nil {
		return 0, err
	}
	line, _, _ := strings.Cut(string(text), "\n")
	return strconv.ParseInt(strings.TrimPrefix(line, prefix), 10, 64)
}

// Remove waits until the group's tasks have exited, and removes the group.
func (g *Group) Remove() error {
	deadline := time.Now().Add(removeTimeout)
	for {
		err := os.Remove(g.dir)
		if !errors.Is(err, syscall.EBUSY) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}
