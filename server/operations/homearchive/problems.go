package homearchive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

const (
	maxFailures = 1000 // that a node remembers
	maxProblems = 10   // that name a home, for each node
	maxReason   = 300  // bytes
)

// A failure is the latest attempt at a home, which has failed.
type failure struct {
	files record.Files // the binding at that time
	err   error
}

func (a *Archiver) recordFailure(f record.Files, err error) {
	key := keyOf(f.ID)
	a.mu.Lock()
	defer a.mu.Unlock()
	_, known := a.failures[key]
	if !known && len(a.failures) >= maxFailures {
		a.incomplete = true
		return
	}
	a.failures[key] = failure{files: f, err: err}
	a.c.Logger.Warn("cannot archive a home", "upstream", f.ID.Alias, "home", f.ID.Owner(), "error", err)
}

func (a *Archiver) forgetFailure(id record.FilesID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.failures, keyOf(id))
}

func (a *Archiver) setIncomplete(incomplete bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.incomplete = incomplete
}

// currentFailures returns the failed homes and the stalled uploads, ordered by home. It drops the homes that have left
// this node. incomplete reports whether further homes can have failed.
func (a *Archiver) currentFailures() (list []failure, incomplete bool) {
	a.mu.Lock()
	all := maps.Clone(a.failures)
	for key, u := range a.uploads {
		if u.stalled() {
			all[key] = failure{files: u.files, err: destinationError("cannot upload it", errStalled)}
		}
	}
	incomplete = a.incomplete
	a.mu.Unlock()

	for _, key := range slices.Sorted(maps.Keys(all)) {
		then := all[key].files
		now, err := a.binding(context.Background(), then.ID) // a local read does not block
		left := now.Node != a.c.Self || now.Since != then.Since
		if err == nil && left {
			a.forgetFailure(then.ID)
			continue
		}
		list = append(list, all[key])
	}
	return list, incomplete
}

// Problems returns the reasons why this node cannot archive its homes, for the status. It does not block.
func (a *Archiver) Problems() []adminapi.Problem {
	if a.c.Store == nil || !a.canArchive() {
		return a.setupProblems()
	}
	failures, incomplete := a.currentFailures()
	var list []adminapi.Problem
	for _, f := range failures[:min(len(failures), maxProblems)] {
		list = append(list, a.problemOf(f))
	}
	if len(failures) > maxProblems {
		more := countHomes(len(failures) - maxProblems)
		if incomplete {
			more = "at least " + more
		}
		text := fmt.Sprintf("%s cannot back up %s besides those listed", a.c.Self, more)
		list = append(list, warning(a.c.Self, text, "Correct the listed homes first. To see what would be lost, run: mcpraft backup status"))
	}
	return list
}

// setupProblems returns the problem of a node that can archive no home, if it has any.
func (a *Archiver) setupProblems() []adminapi.Problem {
	count := a.localCensus().homes
	if count == 0 {
		return nil
	}
	if a.c.Store != nil {
		return []adminapi.Problem{versionProblem(a.c.Self, count)}
	}
	text := fmt.Sprintf("%s has no backup destination, so users' files in %s would be lost with it", a.c.Self, countHomes(count))
	p := warning(a.c.Self, text, "Set backup.destination to the same value on every node, and restart them one at a time.")
	p.Step = string(fault.StepConfigure)
	if !a.hasBackup() { // the cluster runs without backups
		p.Level = adminapi.ProblemNotice
	}
	return []adminapi.Problem{p}
}

// hasBackup reports whether any node has taken a backup on this timeline.
func (a *Archiver) hasBackup() bool {
	view, _, err := a.node.Read(context.Background(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return false
	}
	defer view.Close()
	archive, err := view.Archive()
	return err == nil && archive.Backup != nil
}

func versionProblem(node string, count int) adminapi.Problem {
	text := fmt.Sprintf("%s cannot back up %s before cluster version %d", node, countHomes(count), fsm.HomeArchivesSince)
	p := warning(node, text, "Upgrade every node. If the version is held, run: mcpraft cluster version raise")
	p.Level = adminapi.ProblemNotice
	return p
}

func (a *Archiver) problemOf(f failure) adminapi.Problem {
	id := f.files.ID
	home := "the shared home"
	if !id.Shared() {
		home = "the home of " + a.c.DescribeUser(id.User)
	}
	reason := safetext.Truncate(reasonOf(f.err), maxReason, "...")
	text := fmt.Sprintf("%s cannot back up %s at upstream %s: %s", a.c.Self, home, id.Alias, reason)
	p := warning(a.c.Self, text, a.nextStep(f))
	p.Upstream = id.Alias
	return p
}

func (a *Archiver) nextStep(f failure) string {
	list := fmt.Sprintf("mcpraft upstreams files %s --node %s", f.files.ID.Alias, a.c.Self)
	cause := fault.As(f.err)
	switch {
	case errors.Is(f.err, homes.ErrPauseTooLong):
		return "The node tries again when the process has stopped. Have files deleted, or use a faster disk. To see the home's size, run: " + list
	case cause.Kind == fault.TooLarge:
		return "Have files deleted from the home. To see its path, run: " + list
	case cause.Kind == fault.NotFound:
		return "Restore or discard it. To list the homes, run: " + list
	case cause.Hint != "" && cause.Kind != fault.Internal:
		return strings.ToUpper(cause.Hint[:1]) + cause.Hint[1:]
	}
	return "The node tries again. To try now, run: mcpraft backup run"
}

func warning(node, text, nextStep string) adminapi.Problem {
	return adminapi.Problem{Level: adminapi.ProblemWarn, Kind: adminapi.ProblemHomeBackup, Node: node, Text: text, NextStep: nextStep}
}

func countHomes(n int) string {
	if n == 1 {
		return "1 home"
	}
	return fmt.Sprintf("%d homes", n)
}
