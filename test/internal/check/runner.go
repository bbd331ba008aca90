//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// stateDir holds the logs and the records of passed stages.
	stateDir = "bin/check"
	// stopTimeout is the time that an interrupted stage has to stop before it is killed.
	stopTimeout = 10 * time.Second
)

// A runner runs the stages of one repository. The flags in main describe its fields.
type runner struct {
	root         string
	env          []string
	make, goTool string
	target       string
	all          bool

	first, prepare, precompile, foreground, background, wholeTree []string

	staleCache atomic.Bool // the cache of go test could not be cleared

	mu  sync.Mutex // guards out
	out io.Writer
}

// run runs all stages and prints the report. It returns an error unless every stage passed or was
// skipped. If ctx ends, run stops the running stages and still prints the report.
func (r *runner) run(ctx context.Context) error {
	start := time.Now()
	unlock, err := r.lock()
	if err != nil {
		return err
	}
	defer unlock()
	r.env = withoutMakeOptions(r.env)
	marker := filepath.Join(r.root, stateDir, "running")
	if _, err := os.Stat(marker); err == nil { // the last run was killed before it could look for edits
		r.clearTestCache(ctx)
	}
	if err := os.WriteFile(marker, nil, 0o666); err != nil {
		return fmt.Errorf("cannot record the start of the run: %w; check the permissions of %s", err, stateDir)
	}

	r.printf("The logs are in %s.\n", stateDir)
	initial, initialErr := r.inputsOf(ctx, everyStage)
	results := r.runLane(ctx, r.first, false)
	prepareStart := time.Now()
	if allSucceeded(results) {
		r.runPreparation(ctx)
	}
	prepared := time.Since(prepareStart)

	tree, treeErr := r.inputsOf(ctx, everyStage)
	if allSucceeded(results) && (initialErr != nil || tree.differs(initial)) { // an edit, or a newly installed program
		results = r.runLane(ctx, r.first, false)
	}
	if allSucceeded(results) {
		results = append(results, r.runLanes(ctx)...)
	} else {
		for _, stage := range slices.Concat(r.foreground, r.background) {
			results = append(results, result{stage: stage, status: notRun})
		}
	}
	ctx = context.WithoutCancel(ctx) // an interrupted run can also have changed inputs
	now, err := r.inputsOf(ctx, everyStage)
	if err = cmp.Or(treeErr, err); err != nil {
		r.printf("cannot determine whether files changed during this run: %v; run make check in a Git checkout whose files are readable\n", err)
	}
	if err != nil || now.differs(tree) {
		r.markOutdated(ctx, results)
		r.clearTestCache(ctx)
	}
	if !r.staleCache.Load() {
		_ = os.Remove(marker) // otherwise the next run clears the cache
	}
	return r.report(results, prepared, time.Since(start))
}

func (r *runner) runPreparation(ctx context.Context) {
	r.printf("Building and installing prerequisites.\n")
	var wg sync.WaitGroup
	for _, target := range r.prepare {
		wg.Go(func() { r.runOptional(ctx, target, false) })
	}
	wg.Wait()
}

// runLanes runs the foreground and background stages in parallel.
func (r *runner) runLanes(ctx context.Context) []result {
	var background []result
	var wg sync.WaitGroup
	wg.Go(func() {
		for _, target := range r.precompile {
			r.runOptional(ctx, target, true)
		}
		background = r.runLane(ctx, r.background, true)
	})
	foreground := r.runLane(ctx, r.foreground, false)
	wg.Wait()
	return append(foreground, background...)
}

// clearTestCache is called after an edit. The go command reads a test's inputs after the test, so it may have
// cached a pass for the edited files.
func (r *runner) clearTestCache(ctx context.Context) {
	_, err := r.output(context.WithoutCancel(ctx), append(strings.Fields(r.goTool), "clean", "-testcache")...)
	if r.staleCache.Store(err != nil); err != nil {
		r.printf("cannot clear the cached test results: %v; run make check ALL=1\n", err)
	}
}

// markOutdated withdraws each success that does not apply to the current inputs.
func (r *runner) markOutdated(ctx context.Context, results []result) {
	for i, res := range results {
		if res.succeeded() {
			if now, err := r.inputsOf(ctx, res.stage); err != nil || res.inputs.content == "" {
				results[i].status = unverified
			} else if now.content != res.inputs.content {
				results[i].status = outdated
			}
		}
	}
}

// lock prevents two runs from sharing logs and records.
func (r *runner) lock() (unlock func(), err error) {
	dir := filepath.Join(r.root, stateDir)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("cannot create the log directory: %w; check its permissions", err)
	}
	f, err := os.Create(filepath.Join(dir, "lock"))
	if err != nil {
		return nil, fmt.Errorf("cannot create the lock file: %w; check its permissions", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("cannot lock %s: %w; wait for the other make check in this directory to end", stateDir, err)
	}
	return func() {
		// Close alone would leave the lock with a child that is between fork and exec.
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		f.Close()
	}, nil
}

// withoutMakeOptions removes the options of the calling make from env, and retains its variable
// assignments. An inherited -i would turn a failure into a pass.
func withoutMakeOptions(env []string) (rest []string) {
	for _, entry := range env {
		switch name, value, _ := strings.Cut(entry, "="); name {
		case "MFLAGS", "MAKELEVEL":
		case "MAKEFLAGS":
			if _, variables, ok := strings.Cut(" "+value, " -- "); ok {
				rest = append(rest, "MAKEFLAGS=-- "+variables)
			}
		default:
			rest = append(rest, entry)
		}
	}
	return rest
}

// runOptional runs a target that only prepares stages. If the target fails, each stage that needs
// its result tries again and reports its own failure.
func (r *runner) runOptional(ctx context.Context, target string, lowPriority bool) {
	if err := r.runTarget(ctx, target, lowPriority); err != nil && ctx.Err() == nil {
		r.printf("%s failed, so the stages that need it may fail; see %s\n", target, logOf(target))
	}
}

func (r *runner) runLane(ctx context.Context, stages []string, lowPriority bool) (results []result) {
	for _, stage := range stages {
		res := result{stage: stage, status: notRun}
		if ctx.Err() == nil {
			start := time.Now()
			var inputErr error
			res.inputs, inputErr = r.inputsOf(ctx, stage)
			res.status, res.err = r.runStage(ctx, stage, res.inputs, inputErr, lowPriority)
			res.duration = time.Since(start)
			r.printf("%s\n", res)
		}
		results = append(results, res)
	}
	return results
}

// runStage runs a stage unless it has passed with the inputs before. If inputErr is not nil, the inputs
// are unknown, so it runs the stage and records nothing.
func (r *runner) runStage(ctx context.Context, stage string, before inputs, inputErr error, lowPriority bool) (status, error) {
	record := filepath.Join(r.root, stateDir, stage+".passed")
	if last, err := os.ReadFile(record); !r.all && err == nil && inputErr == nil && string(last) == before.content {
		return skipped, nil
	}
	if ctx.Err() != nil {
		return notRun, nil
	}
	if err := os.Remove(record); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return failed, fmt.Errorf("cannot remove the last result: %w; check its permissions", err)
	}
	if err := r.runTarget(ctx, stage, lowPriority); ctx.Err() != nil {
		return interrupted, nil
	} else if err != nil {
		return failed, err
	}

	err := inputErr
	if err == nil {
		var after inputs
		if after, err = r.inputsOf(ctx, stage); err == nil && after.differs(before) {
			r.clearTestCache(ctx) // a later stage can run the same tests
			return outdated, nil
		} else if err == nil && after.directories != before.directories {
			err = errors.New("a file was added or removed while it ran")
		}
	}
	if err == nil {
		err = os.WriteFile(record, []byte(before.content), 0o666)
	}
	if err != nil {
		r.printf("cannot record that %s passed: %v; the next make check runs it again\n", stage, err)
	}
	return passed, nil
}

// runTarget runs make for one target, and writes the output to the target's log.
func (r *runner) runTarget(ctx context.Context, target string, lowPriority bool) error {
	log, err := os.Create(filepath.Join(r.root, logOf(target)))
	if err != nil {
		return fmt.Errorf("cannot create the log: %w; check its permissions", err)
	}
	defer log.Close()
	args := []string{r.make, "--no-print-directory", target}
	if lowPriority {
		args = append([]string{"nice", "-n", "19"}, args...)
	}
	cmd := r.command(ctx, args...)
	cmd.Stdout, cmd.Stderr = log, log
	// The target has its own process group, so that a signal also reaches the tests that make started.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = stopTimeout
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot start make: %w; check that it is installed", err)
	}
	err = cmd.Wait()
	if ctx.Err() != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // fails if every process has already ended
	}
	return err
}

func (r *runner) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = r.root, r.env
	return cmd
}

// output runs a command and returns its standard output.
func (r *runner) output(ctx context.Context, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := r.command(ctx, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

func (r *runner) getenv(name string) string {
	for _, entry := range slices.Backward(r.env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

func (r *runner) printf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, format, args...)
}

func logOf(target string) string { return filepath.Join(stateDir, target+".log") }
