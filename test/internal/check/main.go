//go:build unix

// Check runs the stages of `make check` and `make check-all`, and reports the result and duration of each
// stage.
//
// A stage is a make target. Check runs the first stages, which are cheap, and stops if one of them fails. It
// then runs two lanes of stages in parallel, and continues after a failure.
//
// Check writes each stage's output to bin/check/STAGE.log. It records the inputs of a stage that passed in
// bin/check/STAGE.passed, and skips the stage while its inputs are the same. A stage whose inputs change
// before the run ends is outdated, and has not passed.
//
// The exit status is 0 if every stage passed or was skipped, and 1 otherwise.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

func main() {
	r := &runner{root: ".", env: os.Environ(), out: os.Stdout}
	flag.BoolVar(&r.all, "all", false, "also run the stages that have passed with the same inputs")
	flag.StringVar(&r.target, "target", "check", "the make `target` that messages name")
	flag.StringVar(&r.make, "make", "make", "the make `program`")
	flag.StringVar(&r.goTool, "go", "go", "the go `program`")
	for name, list := range map[string]struct {
		targets *[]string
		usage   string
	}{
		"first":      {&r.first, "`stages` that must pass before anything else runs"},
		"prepare":    {&r.prepare, "`targets` to run in parallel before the lanes; they are allowed to fail"},
		"foreground": {&r.foreground, "`stages` to run in order"},
		"precompile": {&r.precompile, "`targets` to run before the background stages; they are allowed to fail"},
		"background": {&r.background, "`stages` to run in order at the lowest priority, in parallel with the foreground stages"},
		"whole-tree": {&r.wholeTree, "`stages` that depend on all tests and test data"},
	} {
		flag.Func(name, list.usage, func(s string) error { *list.targets = strings.Fields(s); return nil })
	}
	flag.Parse()

	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	err := r.run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
