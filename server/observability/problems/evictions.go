package problems

import (
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// OfEvictions returns a problem for each process that node has killed for its use of a resource. describe names a user.
func OfEvictions(node string, evictions []process.Eviction, describe func(capacity.User) string) []adminapi.Problem {
	var list []adminapi.Problem
	for _, e := range evictions {
		what := "the process of upstream " + e.Tenant.Upstream
		if e.Tenant.Installation {
			what = "the installation of upstream " + e.Tenant.Upstream
		}
		if e.Tenant.User != (record.Principal{}) {
			what += " for " + describe(capacity.User(e.Tenant.User))
		}
		when := time.Since(e.At).Round(time.Second).String() + " ago"
		if e.Held {
			when = "and does not start it again"
		}
		problem := adminapi.Problem{
			Level:    adminapi.ProblemWarn,
			Kind:     adminapi.ProblemUpstreamResources,
			Node:     node,
			Upstream: e.Tenant.Upstream,
			Text:     fmt.Sprintf("%s stopped %s %s, because %s", node, what, when, e.Reason),
			NextStep: afterEviction(&e).String(),
		}
		if e.Trouble == process.OverDisk && !e.Held {
			problem.Level = adminapi.ProblemNotice
		}
		list = append(list, problem)
	}
	return list
}

func afterEviction(e *process.Eviction) callcause.Step {
	t := e.Tenant
	logs := "mcpraft upstreams logs " + t.Upstream
	switch {
	case e.Trouble == process.OverDisk && t.Installation:
		return callcause.Step{Advice: "Free up space, or enlarge the disk."}
	case e.Held && e.OutsideHome:
		return callcause.Step{Advice: "Enlarge the disk, or delete the files that it has written outside its home, such as in a directory that its command names."}
	case e.Held:
		id := record.FilesID{Alias: t.Upstream, User: t.User, Holder: t.Holder}
		advice := "Enlarge the disk, or delete the files that it has written. To delete its home,"
		return callcause.Run(advice, "mcpraft upstreams files "+t.Upstream+" --id "+id.Owner()+" --discard")
	case e.Trouble == process.OverDisk:
		return callcause.Run("It can start again. To see its output,", logs)
	case e.Trouble == process.OverTasks:
		return callcause.Run("If the server has no leak, raise the node's limit, such as TasksMax or the container's PID limit. To see its output,", logs)
	case e.Trouble == process.OverMemory:
		return callcause.Run("If the server has no leak, give it more memory. To see its output,", logs)
	}
	return callcause.Run("To see its output,", logs)
}
