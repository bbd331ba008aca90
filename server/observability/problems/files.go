package problems

import (
	"fmt"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// ofFiles returns a problem for each node whose files of u are not served, or are apart from the shared files.
func ofFiles(u *adminapi.Upstream) (list []adminapi.Problem) {
	for _, f := range u.FileNodes {
		var reason, remedy string
		effect := "cannot serve files"
		switch f.State {
		case adminapi.FilesUnavailable:
			reason, remedy = "are on "+f.Node+", which is unavailable", "Start "+f.Node+", or move a copy with --to, or --discard them"
		case adminapi.FilesMissing:
			reason, remedy = "are missing on "+f.Node, "Restore them and confirm with --to "+f.Node+", or --discard them"
		case adminapi.FilesStranded:
			effect = "serves some users without the shared files"
			reason, remedy = "are on "+f.Node+", apart from the files that all users share", "Copy them to the node with the shared files, and move them with --to"
		default:
			continue
		}
		whose := fmt.Sprintf("the files of %d users", f.Users)
		if f.Shared {
			whose = "its files"
		} else if f.Users == 1 {
			whose = "the files of 1 user"
		}
		problem := adminapi.UpstreamProblem(u.Alias, effect, whose+" "+reason)
		problem.Level = adminapi.ProblemFail
		problem.Kind = adminapi.ProblemUpstreamFiles
		problem.Node = f.Node
		next := callcause.Run(remedy+". To list them,", "mcpraft upstreams files "+u.Alias+" --node "+f.Node)
		problem.NextStep = next.String()
		problem.Command = next.Command
		list = append(list, problem)
	}
	return list
}
