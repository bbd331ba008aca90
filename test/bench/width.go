package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A widthRow is one feature through one interface.
type widthRow struct {
	feature, via string
	needs        growth
	run          widthStep
}

func (r *widthRow) name() string { return r.feature + " | " + r.via }

// A growth is how much more work a job needs at ten times the size.
type growth int

const (
	constant growth = 1
	linear   growth = 10
)

// A widthStep is the work of a row. It returns an error unless the work had its effect.
type widthStep func(context.Context, *widthNode) error

// A widthSection is a group of rows on the same data.
type widthSection struct {
	changes []widthRow // run once and in order, if any row of the section is selected
	repeats []widthRow
}

// widthCosts holds the CPU time of each row by name.
type widthCosts map[string]time.Duration

// benchWidth prints the CPU time of every selected row at the usual size and at ten times that size.
func benchWidth(ctx context.Context, o options) error {
	selects, err := regexp.Compile("(?i)" + o.rows)
	if err != nil {
		return fmt.Errorf("invalid -rows: %w", err)
	}
	var errs []error
	if slices.ContainsFunc(widthSections(), func(s widthSection) bool { return s.matches(selects) }) {
		errs = append(errs, benchFeatures(ctx, o, selectedSections(widthSections(), selects)))
		fmt.Println()
	}
	if selectsProcesses(selects) {
		errs = append(errs, benchProcesses(ctx, o))
	}
	if len(errs) == 0 {
		return fmt.Errorf("invalid -rows: no row matches %q", o.rows)
	}
	return errors.Join(errs...)
}

// matches reports whether selects matches a row of s.
func (s *widthSection) matches(selects *regexp.Regexp) bool {
	return slices.ContainsFunc(slices.Concat(s.changes, s.repeats), func(r widthRow) bool { return selects.MatchString(r.name()) })
}

// benchFeatures prints the table of the rows in sections.
func benchFeatures(ctx context.Context, o options, sections []widthSection) error {
	usual, usualErr := measureWidth(ctx, o, sections, 1)
	large, largeErr := measureWidth(ctx, o, sections, 10)
	fmt.Printf("CPU milliseconds of the nodes and the CLI; %s\n\n", machine())
	fmt.Println("| Feature | Interface | 1× | 10× | Growth | The job needs |\n| --- | --- | ---: | ---: | ---: | ---: |")
	for _, s := range sections {
		for _, r := range slices.Concat(s.changes, s.repeats) {
			fmt.Println(r.line(usual[r.name()], large[r.name()]))
		}
	}
	return cmp.Or(ctx.Err(), errors.Join(usualErr, largeErr))
}

// selectedSections returns the rows that match, and the changes that they depend on. Every row depends on the
// first section.
func selectedSections(all []widthSection, selects *regexp.Regexp) (list []widthSection) {
	matches := func(r widthRow) bool { return selects.MatchString(r.name()) }
	for i, s := range all {
		s.repeats = slices.DeleteFunc(slices.Clone(s.repeats), func(r widthRow) bool { return !matches(r) })
		if i == 0 || len(s.repeats) > 0 || slices.ContainsFunc(s.changes, matches) {
			list = append(list, s)
		}
	}
	return list
}

// line returns a row of the table. The growth is bold if it is more than twice what the job needs.
func (r *widthRow) line(usual, large time.Duration) string {
	if usual == 0 || large == 0 {
		return fmt.Sprintf("| %s | | | not measured | %d |", r.name(), r.needs)
	}
	factor := float64(large) / float64(usual)
	shown := fmt.Sprintf("%.1f", factor)
	if factor > 2*float64(r.needs) {
		shown = "**" + shown + "**"
	}
	return fmt.Sprintf("| %s | %.2f | %.2f | %s | %d |", r.name(), usual.Seconds()*1000, large.Seconds()*1000, shown, r.needs)
}

// measureWidth returns the costs at one size, and the errors of the rows that have none.
func measureWidth(ctx context.Context, o options, sections []widthSection, scale int) (_ widthCosts, failed error) {
	n, err := startWidthNode(ctx, o, scale)
	if err != nil {
		return nil, err
	}
	defer n.close()
	costs := make(widthCosts)
	for _, s := range sections {
		for i, r := range slices.Concat(s.changes, s.repeats) {
			measure := n.measureRepeat
			if i < len(s.changes) {
				measure = n.measureChange
			}
			began := time.Now()
			cost, err := measure(ctx, &r)
			if errors.Is(err, errNoPeer) {
				progress("%d× %s: skipped, because a program is not installed", scale, r.name())
				break
			} else if err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s at %d×: %w", r.name(), scale, err))
				if i < len(s.changes) { // the other rows of the section need the change
					break
				}
				continue
			}
			costs[r.name()] = cost
			progress("%d× %s: %v, measured in %v", scale, r.name(), cost.Round(time.Microsecond), time.Since(began).Round(time.Millisecond))
		}
	}
	return costs, failed
}

// measureChange runs r once, and includes the background work that follows.
func (n *widthNode) measureChange(ctx context.Context, r *widthRow) (time.Duration, error) {
	const interval, quiet, limit = 100 * time.Millisecond, 4 * time.Millisecond, 10 * time.Second
	before := n.cpu()
	if err := r.run(ctx, n); err != nil {
		return 0, err
	}
	for end, last := time.Now().Add(limit), before; n.cpu()-last > quiet*time.Duration(len(n.procs)) && time.Now().Before(end); {
		last = n.cpu()
		sleepUntil(ctx, time.Now().Add(interval))
	}
	return n.cpu() - before, nil
}

// measureRepeat returns the smallest mean of several rounds, after a run that fills the caches. A slow row has
// fewer rounds.
func (n *widthNode) measureRepeat(ctx context.Context, r *widthRow) (best time.Duration, err error) {
	const shortestRound, slow = 30 * time.Millisecond, time.Second
	if err := r.run(ctx, n); err != nil {
		return 0, err
	}
	began := time.Now()
	for round := 0; round < n.o.rounds && time.Since(began) < slow; round++ {
		before, runs := n.cpu(), time.Duration(0)
		for end := time.Now().Add(shortestRound); time.Now().Before(end); runs++ {
			if err := r.run(ctx, n); err != nil {
				return 0, err
			}
		}
		mean := (n.cpu() - before) / runs
		best = min(mean, cmp.Or(best, mean))
	}
	if n.o.profile != "" && n.scale > 1 {
		err = n.profile(ctx, r)
	}
	return best, err
}

// profile saves a CPU profile of the first node while r repeats.
func (n *widthNode) profile(ctx context.Context, r *widthRow) error {
	const seconds = 3
	if err := os.MkdirAll(n.o.profile, 0o755); err != nil {
		return err
	}
	name := strings.Join(regexp.MustCompile(`\w+`).FindAllString(r.name(), -1), "-")
	var saving errgroup.Group
	saving.Go(func() error {
		return saveProfiles(ctx, n.admins[0], filepath.Join(n.o.profile, name), []adminapi.DebugRequest{{Part: "cpu", Seconds: seconds}})
	})
	var err error
	for end := time.Now().Add(seconds * time.Second); err == nil && time.Now().Before(end); {
		err = r.run(ctx, n)
	}
	return cmp.Or(saving.Wait(), err)
}

// cpu returns the CPU time of the running nodes and of the processes that have ended. Unlike cpuTime, it has the
// resolution of the scheduler's clock.
func (n *widthNode) cpu() time.Duration {
	sum := time.Duration(n.ended.Load())
	for _, p := range n.procs {
		var t syscall.Timespec
		clock := ^p.Process.Pid<<3 | 2 // see clock_getcpuclockid(3)
		_, _, _ = syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&t)), 0)
		sum += time.Duration(t.Nano())
	}
	return sum
}
