//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// logDir holds the output of the failed tests.
	logDir = "bin/stress"
	// hangTimeout is the time after its budget at which a test counts as hung.
	hangTimeout = 10 * time.Minute
	// maxBatch limits the runs in one process, because some tests retain memory.
	maxBatch = 100
)

var testName = regexp.MustCompile(`(?m)^(Test|Fuzz|Example)\S*$`)

// A stress is one run of the command. The flags in main describe its settings.
type stress struct {
	root, goTool, pattern, since string
	budget                       time.Duration
	maxRuns, workers             int
	race                         bool

	mu                   sync.Mutex // guards the fields below
	out                  io.Writer
	tests, skipped, runs int
	failures             []string
}

func (s *stress) run(ctx context.Context, patterns []string) error {
	if s.maxRuns < 1 || s.workers < 1 || s.budget < 0 {
		return errors.New("invalid TIME, COUNT or -p: must be positive")
	}
	if _, err := regexp.Compile(s.pattern); err != nil {
		return fmt.Errorf("invalid RUN: must be a regular expression: %w", err)
	}
	dirs, err := s.packages(ctx, patterns)
	if err != nil {
		return err
	}
	if len(dirs) == 0 && s.since != "" {
		fmt.Fprintf(s.out, "No package of make test or make integration has changed since %s. Set SINCE=HEAD~1, PKG=./fsm or PKG=all.\n", s.since)
		return nil
	}
	binaries, err := os.MkdirTemp("", "mcpraft-stress-")
	if err != nil {
		return fmt.Errorf("cannot create a directory for the test binaries: %w; check TMPDIR", err)
	}
	defer os.RemoveAll(binaries)

	var workers errgroup.Group
	workers.SetLimit(s.workers)
	var packages sync.WaitGroup
	for i, dir := range dirs {
		binary := filepath.Join(binaries, fmt.Sprint(i, ".test"))
		names, err := s.build(ctx, dir, binary)
		if ctx.Err() != nil {
			break
		} else if err != nil {
			s.fail(dir, "build", "failed", []byte(err.Error()))
		}
		var tests sync.WaitGroup
		tests.Add(len(names))
		for _, name := range names {
			workers.Go(func() error { defer tests.Done(); s.repeat(ctx, dir, binary, name); return nil })
		}
		packages.Go(func() {
			tests.Wait()
			_ = os.Remove(binary) // all binaries together take several gigabytes
		})
	}
	_ = workers.Wait() // the workers record their failures
	packages.Wait()

	fmt.Fprintf(s.out, "Tests: %d, skipped: %d, failures: %d, passed runs: %d\n", s.tests, s.skipped, len(s.failures), s.runs)
	switch {
	case len(s.failures) > 0:
		return fmt.Errorf("%s\nto repeat one test, run: make stress PKG=DIRECTORY RUN=TEST TIME=1m", strings.Join(s.failures, "\n"))
	case ctx.Err() != nil:
		return errors.New("interrupted before all tests had run")
	case s.tests == 0:
		return fmt.Errorf("no test matches %q; check RUN and PKG", s.pattern)
	}
	return nil
}

// build compiles the tests in dir, and returns the names that match the pattern.
func (s *stress) build(ctx context.Context, dir, binary string) ([]string, error) {
	if _, err := s.output(ctx, ".", s.goTool, "test", "-c", fmt.Sprint("-race=", s.race), "-o", binary, dir); err != nil {
		return nil, err
	}
	list, err := s.output(ctx, dir, binary, "-test.list", s.pattern)
	names := testName.FindAllString(list, -1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tests += len(names)
	fmt.Fprintf(s.out, "%s: %d tests\n", dir, len(names))
	return names, err
}

// repeat runs one test until it fails or has used its budget. The first batch has two runs, which reveals
// state that a test leaves in the process.
func (s *stress) repeat(ctx context.Context, dir, binary, name string) {
	start := time.Now()
	for runs, batch := 0, min(2, s.maxRuns); batch > 0; {
		args := []string{
			"-test.v", "-test.short", "-test.failfast", "-test.paniconexit0", "-test.run=^" + name + "$",
			fmt.Sprint("-test.count=", batch), fmt.Sprint("-test.timeout=", s.budget+hangTimeout),
		}
		if s.race {
			args = append(args, "-test.cpu=1") // see RACE_TEST in test/make/check.mk
		}
		output, err := s.command(ctx, dir, binary, args...).CombinedOutput()
		if ctx.Err() != nil {
			return
		} else if err != nil {
			s.fail(dir, name, fmt.Sprintf("failed within %d runs", runs+batch), fmt.Appendln(output, err))
			return
		} else if bytes.Contains(output, []byte("\n--- SKIP: "+name+" ")) {
			s.mu.Lock()
			s.skipped++
			s.mu.Unlock()
			return
		}
		s.mu.Lock()
		s.runs += batch
		s.mu.Unlock()
		runs += batch
		elapsed := time.Since(start)
		batch = min(int((s.budget-elapsed)/(elapsed/time.Duration(runs))), maxBatch, s.maxRuns-runs)
	}
}

// fail records and prints a failure, and saves its output.
func (s *stress) fail(dir, name, summary string, output []byte) {
	log := filepath.Join(logDir, dir, name+".log")
	file := filepath.Join(s.root, log)
	line := fmt.Sprintf("FAIL %s %s %s; see %s", dir, name, summary, log)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o777), os.WriteFile(file, output, 0o666)); err != nil {
		line = fmt.Sprintf("FAIL %s %s %s:\n%s", dir, name, summary, output)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = append(s.failures, line)
	fmt.Fprintln(s.out, line)
}

// command returns a command in a new process group, so that the end of ctx also kills its children.
func (s *stress) command(ctx context.Context, dir, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.SysProcAttr = filepath.Join(s.root, dir), &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Minute // a leaked child can hold the output open
	return cmd
}

// output runs a command and returns its standard output.
func (s *stress) output(ctx context.Context, dir, program string, args ...string) (string, error) {
	out, err := s.command(ctx, dir, program, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}
