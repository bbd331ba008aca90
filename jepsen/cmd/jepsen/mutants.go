package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/jepsen/check"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/jepsen/mutants"
)

// A hunt looks for bugs that were put in on purpose.
type hunt struct {
	root string
	out  string
	load time.Duration // of a run of each; 0: none
	sim  time.Duration // at most for the simulation of each; 0: none
}

func newMutants(code *int) *cobra.Command {
	var only []string
	var h hunt
	cmd := &cobra.Command{
		Use:   "mutants",
		Short: "Put bugs into the product, one at a time, and see whether they are found",
		Example: `  go run ./jepsen/cmd/jepsen mutants
  go run ./jepsen/cmd/jepsen mutants --time 0                                 # by the simulation alone
  go run ./jepsen/cmd/jepsen mutants --sim 0 --only no-compare,anybodys-session`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o := options{networkName: "auto"}
			if done, err := o.inNamespaces(code); done || err != nil {
				return err
			}
			root, err := moduleRoot(cmd.Context())
			if err != nil {
				return err
			}
			h.root = root
			missed, err := h.all(cmd.Context(), only)
			if missed > 0 {
				*code = 1
			}
			return err
		},
	}
	cmd.Flags().StringSliceVar(&only, "only", nil, "these; empty: all")
	cmd.Flags().DurationVar(&h.load, "time", 40*time.Second, "length of the load of a run of each that a run can find; 0: no runs")
	cmd.Flags().DurationVar(&h.sim, "sim", 4*time.Minute, "how long the simulation may look for each that it can find; 0: no simulation")
	cmd.Flags().StringVar(&h.out, "out", "jepsen/results/mutants", "new folder for what the runs leave")
	return cmd
}

func moduleRoot(ctx context.Context) (string, error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("run jepsen inside the module, or name a --binary: %w", err)
	}
	return strings.TrimSpace(string(root)), nil
}

// all prints a table of Markdown; missed is how many mutants nothing has found.
func (h *hunt) all(ctx context.Context, only []string) (missed int, err error) {
	fmt.Print("| mutant | what is wrong | simulation | run of real processes |\n| --- | --- | --- | --- |\n")
	for _, m := range mutants.All() {
		if len(only) > 0 && !slices.Contains(only, m.Name) {
			continue
		}
		simulated, bySim, err := h.simulated(ctx, &m)
		if err != nil {
			return missed, fmt.Errorf("mutant %s: %w", m.Name, err)
		}
		ran, byRun, err := h.ran(ctx, &m)
		if err != nil {
			return missed, fmt.Errorf("mutant %s: %w", m.Name, err)
		}
		if !bySim && !byRun {
			missed++
		}
		fmt.Printf("| %s | %s | %s | %s |\n", m.Name, m.About, simulated, ran)
	}
	return missed, nil
}

// overlay writes what the compiler needs to build m.
func (h *hunt) overlay(m *mutants.Mutant) (dir, overlay string, err error) {
	if dir, err = filepath.Abs(filepath.Join(h.out, m.Name)); err != nil {
		return "", "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", "", err
	}
	overlay, err = m.Overlay(h.root, dir)
	return dir, overlay, err
}

func (h *hunt) build(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Stderr = h.root, os.Stderr
	return cmd.Run()
}

// simulated has the simulation run one seed after the other, from 1 on, until one
// fails or the time is over.
func (h *hunt) simulated(ctx context.Context, m *mutants.Mutant) (words string, found bool, err error) {
	if !m.Simulated || h.sim == 0 {
		return "–", false, nil
	}
	dir, overlay, err := h.overlay(m)
	if err != nil {
		return "", false, err
	}
	binary := filepath.Join(dir, "sim.test")
	if err := h.build(ctx, "test", "-c", "-overlay", overlay, "-o", binary, "./test/sim"); err != nil {
		return "", false, err
	}
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, h.sim)
	defer cancel()
	seed, failure := firstFailure(limited, binary, filepath.Join(h.root, "test/sim"))
	spent := time.Since(began).Round(time.Second)
	if err := errors.Join(ctx.Err(), os.Remove(binary)); err != nil {
		return "", false, err
	}
	if failure == "" {
		return fmt.Sprintf("**not found** in %v, %d seeds", spent, seed), false, nil
	}
	return fmt.Sprintf("seed %d, after %v: %s", seed, spent, failure), true, nil
}

// simulators is how many seeds run at once.
const simulators = 2

// firstFailure runs seeds until one fails or ctx ends, and returns how many were
// begun, or the one that failed and what it said.
func firstFailure(ctx context.Context, binary, dir string) (seed int, failure string) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex
	var wg sync.WaitGroup
	next, failed := 0, 0
	for range simulators {
		wg.Go(func() {
			for ctx.Err() == nil {
				mu.Lock()
				next++
				mine := next
				mu.Unlock()
				text := simulate(ctx, binary, dir, mine)
				mu.Lock()
				if text != "" && failed == 0 {
					failed, failure = mine, text
					stop()
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if failed > 0 {
		return failed, failure
	}
	return next, ""
}

// simulate runs one seed and returns the first failure that it reports.
func simulate(ctx context.Context, binary, dir string, seed int) string {
	cmd := exec.CommandContext(ctx, binary, "-test.run=^TestSeed$", "-test.v", "-test.timeout=3m")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), fmt.Sprintf("SIM_SEED=%d", seed))
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err == nil || ctx.Err() != nil {
		return ""
	}
	return firstWords(out.Bytes())
}

// failures are lines that say what is wrong: of the simulation, or a panic.
var failures = regexp.MustCompile(`(?m)(?:FAILURE|^panic:) (.{1,120})`)

func firstWords(output []byte) string {
	found := failures.FindSubmatch(output)
	if found == nil {
		return "it ended with an error"
	}
	return strings.ReplaceAll(strings.TrimSpace(string(found[1])), "|", "¦")
}

// ran runs a cluster of real processes with m.
func (h *hunt) ran(ctx context.Context, m *mutants.Mutant) (words string, found bool, err error) {
	if len(m.Workloads) == 0 || h.load == 0 {
		return "–", false, nil
	}
	with := strings.Join(m.Workloads, ", ") + "; " + strings.Join(m.Faults, ", ")
	findings, err := h.infect(ctx, m)
	if err != nil {
		return "", false, err
	}
	n := 0
	for _, f := range findings {
		if f.Claim == m.Claim {
			n++
		}
	}
	if n == 0 {
		return fmt.Sprintf("**not found** in %v (%s)", h.load, with), false, nil
	}
	return fmt.Sprintf("`%s`, %d contradictions in %v (%s)", m.Claim, n, h.load, with), true, nil
}

// infect builds a mutant, runs it and checks what it has left.
func (h *hunt) infect(ctx context.Context, m *mutants.Mutant) ([]check.Finding, error) {
	dir, overlay, err := h.overlay(m)
	if err != nil {
		return nil, err
	}
	binary := filepath.Join(dir, "mcpraft")
	if err := h.build(ctx, "build", "-trimpath", "-buildvcs=false", "-overlay", overlay, "-o", binary, "./cmd/mcpraft"); err != nil {
		return nil, err
	}
	r := &run{
		nodes: 3, count: 6, seed: 1, time: h.load, faults: m.Faults, workloads: m.Workloads, networkName: "auto",
		hold: cmp.Or(m.Hold, 4*time.Second), quiet: time.Second, pause: 10 * time.Millisecond, use: binary, out: filepath.Join(dir, "run"),
	}
	if slices.Contains(m.Faults, "power-loss-all") {
		r.disk, r.fuse = 256<<20, true
	}
	if m.Claim == "recovery" {
		r.archive, r.settings = true, map[string]string{"storage.snapshot_entries": "100", "storage.trailing_logs": "64"}
	}
	if _, err := r.do(ctx); err != nil {
		return nil, err
	}
	record, ops, faults, err := history.Load(r.out)
	return check.All(record, ops, faults), errors.Join(err, os.Remove(binary))
}
