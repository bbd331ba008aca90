package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/jepsen/network"
)

// A trialPlan describes the measurement of one fault with one binary, on a new cluster.
type trialPlan struct {
	Fault    string
	Binary   string
	Init     string // the binary that generates the configuration; releases lack the command
	Baseline time.Duration
	Duration time.Duration
	Logs     string // if not "", the directory that receives the logs
}

// label returns the name of the binary in the table: "56bdf714" for bin/mcpraft-56bdf714.
func (p trialPlan) label() string {
	return cmp.Or(strings.TrimPrefix(strings.TrimPrefix(filepath.Base(p.Binary), "mcpraft"), "-"), "current")
}

// benchAvailability measures what the users behind a load balancer see of each fault.
func benchAvailability(ctx context.Context, args []string) error {
	var plan trialPlan
	var all []string
	for _, f := range availabilityFaults {
		all = append(all, f.name)
	}
	flags := flag.NewFlagSet("bench availability", flag.ContinueOnError)
	flags.StringVar(&plan.Init, "mcpraft", "bin/mcpraft", "the binary whose init command generates the configuration")
	binaries := flags.String("binaries", "", "the binaries to measure, separated by commas; empty: the value of -mcpraft")
	faults := flags.String("faults", strings.Join(all, ","), "the faults to measure")
	parallel := flags.Int("parallel", 4, "clusters that run at once; a fault with a latency target always runs alone")
	flags.DurationVar(&plan.Baseline, "baseline", 10*time.Second, "length of the run without a fault")
	flags.DurationVar(&plan.Duration, "duration", 25*time.Second, "minimum length of a fault")
	flags.StringVar(&plan.Logs, "logs", "", "save the logs of the nodes and of HAProxy in this directory")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if plan.Duration < 2*recoveryLimit || *parallel < 1 {
		return fmt.Errorf("invalid flags: -duration must be at least %v, and -parallel at least 1", 2*recoveryLimit)
	}
	var rows []availabilityRow
	for plan.Fault = range strings.SplitSeq(*faults, ",") {
		if !slices.Contains(all, plan.Fault) {
			return fmt.Errorf("invalid fault %q: must be one of %s", plan.Fault, strings.Join(all, ", "))
		}
		for plan.Binary = range strings.SplitSeq(cmp.Or(*binaries, plan.Init), ",") {
			if _, err := exec.LookPath(plan.Binary); err != nil {
				return fmt.Errorf("cannot find a binary: %w; make bench-availability builds both", err)
			}
			rows = append(rows, availabilityRow{plan: plan, fault: faultNamed(plan.Fault)})
		}
	}
	measureRows(ctx, rows, true, 1)
	measureRows(ctx, rows, false, *parallel)
	fmt.Print(availabilityTable(rows), "\n")
	unmeasured := 0
	for _, r := range rows {
		fmt.Print(r.details())
		if r.verdict() == notMeasured {
			unmeasured++
		}
	}
	if unmeasured > 0 {
		return fmt.Errorf("cannot measure %d of %d rows; to find the cause, repeat them with -faults and -logs", unmeasured, len(rows))
	}
	return nil
}

// measureRows runs the trials of the faults that are loads, or of all other faults.
func measureRows(ctx context.Context, rows []availabilityRow, loads bool, parallel int) {
	var trials errgroup.Group
	trials.SetLimit(parallel)
	for i := range rows {
		if r := &rows[i]; (r.fault.target == unaffected) == loads {
			trials.Go(func() error {
				began := time.Now()
				if err := r.measure(ctx); err != nil {
					r.Problem = err.Error()
				}
				progress("availability %s, %s: %s (%.0f s)", r.fault.name, r.plan.label(), r.verdict(), time.Since(began).Seconds())
				return nil
			})
		}
	}
	_ = trials.Wait() // each row holds its error
}

// measure runs the trial in a child process, because each trial needs separate namespaces.
func (r *availabilityRow) measure(ctx context.Context) error {
	self, selfErr := os.Executable()
	plan, planErr := json.Marshal(r.plan)
	if err := errors.Join(selfErr, planErr); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, "availability-trial", string(plan))
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // the trial must stop its processes
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("cannot run the trial: %w", err)
	}
	return json.Unmarshal(out, &r.trialResult)
}

// runTrial is the child process of measure. It prints a trialResult.
func runTrial(ctx context.Context, args []string) error {
	if !network.Isolated() {
		code, err := network.Isolate()
		if err != nil {
			return fmt.Errorf("cannot create namespaces: %w; run the benchmark as root", err)
		}
		os.Exit(code)
	}
	t := new(faultTrial)
	if err := json.Unmarshal([]byte(strings.Join(args, "")), &t.trialPlan); err != nil {
		return err
	}
	result, err := t.run(ctx)
	if err != nil {
		result.Problem = err.Error()
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}
