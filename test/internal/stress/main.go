//go:build unix

// Stress repeats each test of some packages for a time budget, to find tests that fail only sometimes.
// make stress runs it.
//
// Usage:
//
//	stress [flags] packages
//
// Each test runs with -short in separate processes, at least twice, and stops at its first failure. More
// tests run at once than the machine has processors, because load reveals assumptions about order and time.
// The exit status is 1 if a test failed.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

func main() {
	s := &stress{root: ".", out: os.Stdout}
	flag.StringVar(&s.goTool, "go", "go", "the go `program`")
	flag.DurationVar(&s.budget, "time", time.Second, "the time for which each test is repeated")
	flag.IntVar(&s.maxRuns, "count", 1000, "the maximum number of runs of each test")
	flag.IntVar(&s.workers, "p", 2*runtime.GOMAXPROCS(0), "the number of tests that run at once")
	flag.StringVar(&s.pattern, "run", ".", "repeat only the top-level tests that match this `regexp`")
	flag.StringVar(&s.since, "since", "", "test only the packages that have changed since this `commit`")
	flag.BoolVar(&s.race, "race", false, "use the race detector")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := s.run(ctx, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
