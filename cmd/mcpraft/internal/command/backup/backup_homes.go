package backup

import (
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// drawHomePass prints what a backup has done with the homes. pass is nil if there are none.
func drawHomePass(p *cli.Page, pass *adminapi.HomePass) {
	if pass == nil {
		return
	}
	unfinished := ""
	if pass.Unfinished > 0 {
		unfinished = ", " + strconv.Itoa(pass.Unfinished) + " unfinished"
	}
	p.Line("homes: %d archived (%s), %d unchanged, %d failed%s", pass.Archived, cli.FormatSize(pass.Bytes), pass.Unchanged, pass.Failed, unfinished)
}

// omittedHomes returns the number of homes whose latest files a backup can lack.
func omittedHomes(pass *adminapi.HomePass) int {
	if pass == nil {
		return 0
	}
	return pass.Failed + pass.Unfinished
}

func warnOfOmittedHomes(a *cli.App, pass *adminapi.HomePass) {
	omitted := omittedHomes(pass)
	if omitted == 0 {
		return
	}
	a.Note("warning: the backup can lack the latest files of %s", cli.Plural(omitted, "home"))
	for _, problem := range pass.Problems {
		a.Note("  %s", problem.String())
	}
	if len(pass.Problems) == 0 {
		a.Note("  Homes were moved or discarded during the backup. To include them, run: mcpraft backup run")
	}
}

// hasFailingHomes reports whether a node cannot archive a home. A rolling upgrade is no failure.
func hasFailingHomes(homes *adminapi.HomeBackups) bool {
	isFailure := func(p adminapi.Problem) bool { return p.Level != adminapi.ProblemNotice }
	return homes != nil && slices.ContainsFunc(homes.Problems, isFailure)
}

// lossWithHomes is like lossOf, but does not deny the loss of users' files.
func lossWithHomes(s adminapi.BackupStatus) string {
	loss := lossOf(s.PITR)
	if loss != noLoss || s.Homes == nil {
		return loss
	}
	if s.Homes.Current == s.Homes.Total() && len(s.Homes.OutsidePaths) == 0 {
		return loss
	}
	return "If every node failed now, the cluster's state would be complete, but users' files could be lost."
}

// drawHomesAtRisk prints what the homes would lose now. homes is nil if no stdio server has files.
func drawHomesAtRisk(p *cli.Page, homes *adminapi.HomeBackups) {
	if homes == nil {
		return
	}
	if homes.Total() > 0 {
		p.Line("Homes of stdio servers: %d of %d unchanged since their latest archive.", homes.Current, homes.Total())
	}
	if homes.NoArchive > 0 {
		p.Line("  No archive: %s, whose files would all be lost.", cli.Plural(homes.NoArchive, "home"))
	}
	if homes.Changed > 0 {
		p.Line("  Changed: %s, whose changes since as early as %s would be lost.", cli.Plural(homes.Changed, "home"), homes.ChangedSince)
	}
	if homes.Unknown > 0 {
		p.Line("  Unknown: %s, which %s could not check.", cli.Plural(homes.Unknown, "home"), strings.Join(homes.UnknownNodes, ", "))
	}
	for _, problem := range homes.Problems {
		p.Line("  %s", problem.String())
	}
	if len(homes.OutsidePaths) > 0 {
		p.Line("Paths outside the homes are not backed up (%s). To list them, run: mcpraft upstreams files", strings.Join(homes.OutsidePaths, ", "))
	}
}
