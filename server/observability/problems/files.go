package problems

import (
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// ofFiles returns a problem for each node whose files of u are not served, or are apart from the shared files.
func ofFiles(u *adminapi.Upstream) (list []adminapi.Problem) {
	for _, f := range u.FileNodes {
		command := "mcpraft upstreams files " + u.Alias + " --node " + f.Node
		level := adminapi.ProblemFail
		var effect, detail string
		var next callcause.Step
		switch f.State {
		case adminapi.FilesUnavailable, adminapi.FilesMissing:
			effect = "cannot serve files"
			detail = ownersOf(&f) + " " + describeLoss(&f) + "; " + describeArchives(&f)
			next = afterLoss(&f, command)
			if f.ReturnError != "" {
				detail += "; " + f.ReturnError
				next = callcause.Run("The nodes keep trying; "+f.ReturnHint+". To list the files,", command)
			} else if f.Returning {
				level = adminapi.ProblemWarn
				effect = "is restoring files"
				detail = ownersOf(&f) + " from " + f.Node + " are returning after the restore of the cluster; " + describeArchives(&f)
				next = callcause.Run("Their calls wait meanwhile. To follow the progress,", command)
			}
		case adminapi.FilesStranded:
			effect = "serves some users without the shared files"
			detail = ownersOf(&f) + " are on " + f.Node + ", apart from the files that all users share"
			next = callcause.Run("Move them to the node with the shared files, with --to. To list them,", command)
		case adminapi.FilesUnused:
			level = adminapi.ProblemWarn
			effect = "has unused copies of files"
			detail = ownersOf(&f) + " were restored from archives while " + f.Node + " was unavailable, and " + f.Node + " has copies that can be newer"
			next = callcause.Run("To delete only those copies, run "+command+" --unused --discard. To serve them instead,", command+" --unused --to "+f.Node)
		default:
			continue
		}
		problem := adminapi.UpstreamProblem(u.Alias, effect, detail)
		problem.Level = level
		problem.Kind = adminapi.ProblemUpstreamFiles
		problem.Node = f.Node
		problem.NextStep = next.String()
		problem.Command = next.Command
		list = append(list, problem)
	}
	return list
}

func ownersOf(f *adminapi.FilesOnNode) string {
	switch {
	case f.Shared:
		return "its files"
	case f.Users == 1:
		return "the files of 1 user"
	}
	return fmt.Sprintf("the files of %d users", f.Users)
}

func describeLoss(f *adminapi.FilesOnNode) string {
	switch {
	case f.State == adminapi.FilesMissing:
		return "are missing on " + f.Node
	case f.Removed:
		return "are on " + f.Node + ", which was removed"
	}
	return "are on " + f.Node + ", which is unavailable"
}

func describeArchives(f *adminapi.FilesOnNode) string {
	if f.Archived == 0 {
		return "they have no archive"
	}
	oldest := f.OldestArchive.Time().UTC().Format(time.RFC3339)
	newest := f.NewestArchive.Time().UTC().Format(time.RFC3339)
	text := "their latest archive is from " + newest
	if oldest != newest {
		text = "their latest archives are from " + oldest + " to " + newest
	}
	owners := f.Users
	if f.Shared {
		owners++
	}
	if f.Archived < owners {
		text += fmt.Sprintf(", but only %d of %d have an archive", f.Archived, owners)
	}
	return text
}

// afterLoss returns the next step for files that are unavailable or missing. list is the command that lists them.
func afterLoss(f *adminapi.FilesOnNode, list string) callcause.Step {
	remedy := "Start " + f.Node
	if f.State == adminapi.FilesMissing {
		remedy = "Put them back and confirm with --to " + f.Node
	} else if f.Removed {
		remedy = "Keep the disk of " + f.Node + ", from which you can copy them"
	}
	if f.Archived == 0 {
		return callcause.Run(remedy+". You can also move a copy with --to, or give up one home with --id ID --discard. To list them,", list)
	}
	return callcause.Run(remedy+". If they are lost, restore the archives, which lack later writes. To do that,", "mcpraft upstreams files --node "+f.Node+" --restore")
}
