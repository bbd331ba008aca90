package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// backupAttempts limits the measurements of a backup that the leader rejects because of its own work.
const backupAttempts = 10

// A homesCase is a number of equal homes with random contents.
type homesCase struct {
	setting, title string
	homes          int
	files          int // in each home
	fileBytes      int64
}

func homesCases(o options) []homesCase {
	return []homesCase{
		{setting: "1mb", title: "1 MB", homes: 1, files: 10, fileBytes: 100_000},
		{setting: "1gb", title: "1 GB", homes: 1, files: 100, fileBytes: 10_000_000},
		{setting: "many", title: fmt.Sprintf("%d of 10 kB", o.homes), homes: o.homes, files: 4, fileBytes: 2_500},
	}
}

// A homesStep is an operation on all homes of a case.
type homesStep struct {
	name string

	prepare func(*homesCluster, context.Context) error // nil, or work that is not measured
	run     func(*homesCluster, context.Context) error
	check   func(*homesCluster, context.Context) error // nil, or a check that run had its effect

	copies     bool // the step copies the data, so its time is compared with tar's
	ownersCall bool // the owners of the homes can call during the step
}

func homesSteps() []homesStep {
	type c = homesCluster
	return []homesStep{
		{name: "None", run: (*c).idle, ownersCall: true},
		{name: "Backup", run: (*c).backUp, check: (*c).checkArchives, copies: true, ownersCall: true},
		{name: "Unchanged backup", run: (*c).backUp, check: (*c).checkArchives, ownersCall: true},
		{name: "Move", run: (*c).move, check: (*c).checkMoved, copies: true, ownersCall: true},
		{name: "Restore", prepare: (*c).killTarget, run: (*c).restore, check: (*c).checkRestored, copies: true},
	}
}

// homesFigures holds the measurements of one step in one round.
type homesFigures struct {
	took      time.Duration
	tar       time.Duration // for the same data, just before the step
	pause     time.Duration // an owner's longest wait for a result
	failed    int           // calls of the owners
	bystander time.Duration // the slowest call
	peakMiB   float64       // resident, of the largest node
}

// benchHomes prints the time and the pause of a backup, a move and a restore. It fails if a bystander's call fails,
// or if a copy of a home differs.
func benchHomes(ctx context.Context, o options) error {
	cases := slices.DeleteFunc(homesCases(o), func(c homesCase) bool { return !o.selected(c.setting) })
	if len(cases) == 0 {
		return fmt.Errorf("invalid -setting %q: must have 1mb, 1gb or many", o.setting)
	}
	if o.homes < 1 || o.rounds < 1 {
		return errors.New("invalid -homes or -rounds: must be at least 1")
	}
	fmt.Printf("Homes of a tiny stdio server on %d nodes; %s\n\n", nodes, machine())
	fmt.Println("| Homes | Operation | Time | `tar` | Ratio | Pause | Bystander's slowest call | Peak memory |")
	fmt.Println("| --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |")
	for _, homes := range cases {
		rounds := make(map[string][]homesFigures) // by step
		for range o.rounds {
			if err := measureHomes(ctx, o, homes, rounds); err != nil {
				return fmt.Errorf("%s: %w", homes.title, err)
			}
		}
		for _, step := range homesSteps() {
			fmt.Printf("| %s | %s |\n", homes.title, step.cells(rounds[step.name]))
		}
	}
	return nil
}

// cells returns the name of s and the medians of its rounds.
func (s *homesStep) cells(rounds []homesFigures) string {
	took := median(rounds, func(f homesFigures) float64 { return f.took.Seconds() })
	tar := median(rounds, func(f homesFigures) float64 { return f.tar.Seconds() })
	pause := median(rounds, func(f homesFigures) float64 { return f.pause.Seconds() })
	bystander := median(rounds, func(f homesFigures) float64 { return f.bystander.Seconds() })
	peak := median(rounds, func(f homesFigures) float64 { return f.peakMiB })

	comparison := "| |"
	if s.copies {
		comparison = fmt.Sprintf("| %s | %.1f", formatSeconds(tar), took/tar)
	}
	ownerCell := "|"
	if s.ownersCall {
		ownerCell = "| " + formatSeconds(pause)
	}
	failed := 0
	for _, f := range rounds {
		failed += f.failed
	}
	if failed > 0 {
		ownerCell += fmt.Sprintf(" (failed calls: %d)", failed)
	}
	return fmt.Sprintf("%s | %s %s %s | %s | %.0f MiB", s.name, formatSeconds(took), comparison, ownerCell, formatSeconds(bystander), peak)
}

func formatSeconds(seconds float64) string {
	if seconds < 1 {
		return fmt.Sprintf("%.0f ms", seconds*1000)
	}
	return fmt.Sprintf("%.1f s", seconds)
}

// measureHomes runs all steps on a new cluster, and adds their figures to rounds.
func measureHomes(ctx context.Context, o options, homes homesCase, rounds map[string][]homesFigures) error {
	c, err := startHomesCluster(ctx, o, homes)
	if err != nil {
		return err
	}
	defer c.close()
	for _, step := range homesSteps() {
		figures, err := c.measure(ctx, step)
		for attempt := 1; errors.Is(err, errBackupsBusy) && attempt < backupAttempts; attempt++ {
			progress("%s: %v", step.name, err)
			sleepUntil(ctx, time.Now().Add(time.Second))
			figures, err = c.measure(ctx, step)
		}
		if err != nil {
			return fmt.Errorf("%s: %w\n%s", step.name, err, c.logs())
		}
		progress("%s: %s", homes.title, step.cells([]homesFigures{figures}))
		rounds[step.name] = append(rounds[step.name], figures)
	}
	return nil
}

func (c *homesCluster) measure(ctx context.Context, step homesStep) (f homesFigures, err error) {
	if step.prepare != nil {
		if err := step.prepare(c, ctx); err != nil {
			return f, err
		}
	}
	if step.copies {
		f.tar, err = c.copyWithTar(ctx)
		if err != nil {
			return f, err
		}
	}
	if err := c.resetPeakMemory(); err != nil {
		return f, err
	}

	var sampled []*tinyUser
	if step.ownersCall {
		sampled = c.sampleOfOwners()
	}
	owners := startCalling(ctx, sampled, measuredUpstream)
	bystander := startCalling(ctx, []*tinyUser{c.bystander}, bystanderUpstream)
	began := time.Now()
	err = step.run(c, ctx)
	f.took = time.Since(began)
	owners.finish()
	bystander.finish()
	if err != nil {
		return f, err
	}
	if bystander.failure != nil {
		return f, fmt.Errorf("a call of the bystander failed: %w", bystander.failure)
	}
	if owners.failure != nil { // a call waits only for the failover timeout
		progress("%s: a call of an owner failed: %v", step.name, owners.failure)
	}
	f.pause = owners.longest
	f.failed = owners.failed
	f.bystander = bystander.longest

	f.peakMiB, err = c.peakMemory()
	if err != nil || step.check == nil {
		return f, err
	}
	return f, step.check(c, ctx)
}

// A steadyCalls has users who each make one call at a time.
type steadyCalls struct {
	stop    context.CancelFunc
	callers sync.WaitGroup

	mu      sync.Mutex
	longest time.Duration // from the start of a call until that call or a later one succeeded
	failed  int
	failure error // the latest
}

// startCalling makes at most 200 calls per second for all users together.
func startCalling(ctx context.Context, users []*tinyUser, upstream int) *steadyCalls {
	interval := 5 * time.Millisecond * time.Duration(len(users))
	running, stop := context.WithCancel(ctx)
	s := &steadyCalls{stop: stop}
	for _, u := range users {
		s.callers.Go(func() {
			began := time.Now()
			for {
				err := u.call(ctx, entryNode, upstream)
				s.record(time.Since(began), err)
				if !sleepUntil(running, time.Now().Add(interval)) {
					return
				}
				if err == nil {
					began = time.Now()
				}
			}
		})
	}
	return s
}

func (s *steadyCalls) record(waited time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest = max(s.longest, waited)
	if err != nil {
		s.failed++
		s.failure = err
	}
}

// finish waits for the running calls.
func (s *steadyCalls) finish() {
	s.stop()
	s.callers.Wait()
}
