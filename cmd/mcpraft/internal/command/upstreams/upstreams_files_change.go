package upstreams

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// changeFiles moves, restores or discards files. It fails if any home has failed.
func changeFiles(ctx context.Context, a *cli.App, c *adminapi.Client, spec adminapi.FilesChangeSpec, yes bool) error {
	asks := cli.IsTerminal(a.Stdin) && !yes && !spec.DryRun // in a script, the flag is explicit enough
	if asks && (spec.Discard || spec.Restore) {
		if err := confirmFilesChange(ctx, a, c, spec); err != nil {
			return err
		}
	}
	steps := a.Steps()
	change, err := c.ChangeFiles(ctx, spec, steps.Report)
	steps.End()
	if err != nil {
		return err
	}
	if err := a.Show(change, func(p *cli.Page) { showFilesChange(p, spec, change) }); err != nil {
		return err
	}
	for _, note := range change.Notes {
		a.Note("note: %s", note)
	}
	return filesChangeError(change)
}

// confirmFilesChange shows what a restore or a discard would do, and asks for confirmation unless that is nothing.
func confirmFilesChange(ctx context.Context, a *cli.App, c *adminapi.Client, spec adminapi.FilesChangeSpec) error {
	spec.DryRun = true
	plan, err := c.ChangeFiles(ctx, spec, nil)
	if err != nil {
		return err
	}
	if plan.Count+plan.Copies == 0 {
		return nil
	}
	if spec.Restore {
		showArchives(a.NotePage(), plan)
		what := fmt.Sprintf("restore %s without the writes since %s", cli.Plural(int(plan.Count), "home"), describeAges(plan))
		return a.Confirm(what, "restore", false)
	}
	what := "delete " + describeDiscard(plan)
	aliases := slices.Compact(cli.Map(plan.Items, func(f adminapi.Files) string { return f.Upstream }))
	if len(aliases) > 0 {
		what += " at " + strings.Join(aliases, ", ")
	}
	if plan.Archived > 0 {
		what += ", and their archives"
	}
	return a.Confirm(what, "discard", false)
}

func describeAges(change adminapi.FilesChange) string {
	if change.Count == 1 {
		return "its archive, which is " + cli.FormatAge(change.OldestArchive) + " old"
	}
	return "their archives, which are up to " + cli.FormatAge(change.OldestArchive) + " old"
}

func describeDiscard(change adminapi.FilesChange) string {
	var parts []string
	if change.Count > 0 {
		parts = append(parts, "the files of "+cli.Plural(int(change.Count), "owner"))
	}
	if change.Copies == 1 {
		parts = append(parts, "1 unused copy")
	} else if change.Copies > 1 {
		parts = append(parts, fmt.Sprintf("%d unused copies", change.Copies))
	}
	return strings.Join(parts, " and ")
}

// showArchives lists the homes of a restore with the ages of their archives, and then the homes that fail.
func showArchives(p *cli.Page, change adminapi.FilesChange) {
	var rows [][]string
	for _, f := range change.Items {
		rows = append(rows, []string{f.Upstream, p.FilesOwner(f), f.Node, cli.FirstNonEmpty(f.To, "any"), p.ArchiveAge(f)})
	}
	for _, failure := range change.Failures {
		f := failure.Files
		rows = append(rows, []string{f.Upstream, p.FilesOwner(f), f.Node, "-", p.ArchiveAge(f)})
	}
	p.Table([]string{"UPSTREAM", "USER", "FROM", "TO", "ARCHIVE"}, rows)
	if more := int(change.Count+change.Failed) - len(rows); more > 0 {
		p.Line("and %d more", more)
	}
}

func showFilesChange(p *cli.Page, spec adminapi.FilesChangeSpec, change adminapi.FilesChange) {
	if spec.Restore && change.Count+change.Failed > 0 {
		showArchives(p, change)
	}
	verb := func(planned, done string) string {
		if spec.DryRun {
			return planned
		}
		return done
	}
	owners := cli.Plural(int(change.Count), "owner")
	switch {
	case change.Count+change.Copies == 0 && change.Failed > 0:
	case change.Count+change.Copies == 0 && spec.Restore:
		p.Line("no lost homes match")
	case change.Count+change.Copies == 0:
		p.Line("no files match")
	case spec.Restore:
		p.Line("%s %s from %s", verb("would restore", "restored"), cli.Plural(int(change.Count), "home"), describeAges(change))
	case spec.Discard:
		p.Line("%s %s", verb("would discard", "discarded"), describeDiscard(change))
		if change.Archived > 0 {
			p.Line("their archives are deleted too, within a minute; a bucket with Object Lock or versioning retains them for as long as its rules say")
			p.Line("after a restore, archives that another cluster can need remain longer; mcpraft status reports them")
		}
	case spec.Unused:
		p.Line("%s now serves its copies of the files of %s", spec.To, owners)
	default:
		p.Line("moved the files of %s to %s", owners, spec.To)
	}
	if change.Failed < 2 { // the command's error describes a single failure
		return
	}
	for _, failure := range change.Failures {
		p.Line("failed for %s: %s", p.FilesOwner(failure.Files), failure.Error.Message)
	}
	if more := int(change.Failed) - len(change.Failures); more > 0 {
		p.Line("and %d more", more)
	}
}

// filesChangeError returns the error for the failed homes of change, or nil.
func filesChangeError(change adminapi.FilesChange) error {
	if len(change.Failures) == 0 {
		return nil
	}
	first := change.Failures[0].Error
	failure := fault.New(fault.Parse(first.Code), "%s", first.Message).WithHint("%s", first.Hint)
	if change.Failed > 1 {
		failure.Message = fmt.Sprintf("the files of %d owners are unchanged; the first error is: %s", change.Failed, first.Message)
	}
	return failure
}
