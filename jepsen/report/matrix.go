package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/jepsen/check"
	"github.com/mcpraft/mcpraft/jepsen/history"
	"github.com/mcpraft/mcpraft/jepsen/workload"
)

// A Meeting is what became of the operations of a workload that were asked while a
// kind of fault was at work.
type Meeting struct {
	Workload string `json:"workload"`
	Fault    string `json:"fault"`
	OK       int    `json:"ok"` // rejected ones included: they were answered
	Refused  int    `json:"refused"`
	Unknown  int    `json:"unknown"`
}

func meetings(ops []history.Operation, faults []history.Fault) []Meeting {
	var list []Meeting
	place := make(map[[2]string]int)
	for _, f := range faults {
		for i := range ops {
			o := &ops[i]
			if o.Call < f.Began || o.Call > f.Ended || o.Do == history.Executed {
				continue
			}
			key := [2]string{o.Workload, f.Name}
			at, known := place[key]
			if !known {
				at = len(list)
				place[key] = at
				list = append(list, Meeting{Workload: o.Workload, Fault: f.Name})
			}
			switch o.End {
			case history.OK, history.Rejected:
				list[at].OK++
			case history.Refused:
				list[at].Refused++
			default:
				list[at].Unknown++
			}
		}
	}
	return list
}

// judges says whose operations a claim is about; one that is not named is about all.
var judges = map[string]string{
	"linearizable": workload.Registry, "replay": workload.Registry, "fresh": workload.Registry,
	"once": workload.Once, "claim": workload.Claims,
	"session-kept": workload.Sessions, "session-ended": workload.Sessions, "session-own": workload.Sessions,
	"token-kept": workload.Tokens, "token-revoked": workload.Tokens,
	"child": workload.Children, "call-once": workload.Tools, "call-answer": workload.Tools, "stream": workload.Tools, "news": workload.News, "subscription": workload.News, "grant": workload.Guarded,
	"refresh-once": workload.Logins, "login-kept": workload.Logins, "login-own": workload.Logins,
	"approval": workload.Approvals, "taint": workload.Taints, "task": workload.Tasks, "repeat": workload.Retries,
	"files-kept": workload.Files, "files-own": workload.Files,
	"recovery": workload.Recovery,
}

// matrix is the table of workloads by faults, with the contradictions below it.
func (s *Summary) matrix(b *strings.Builder) {
	var columns []string
	cells := make(map[[2]string]string)
	for _, m := range s.Meetings {
		if !slices.Contains(columns, m.Workload) {
			columns = append(columns, m.Workload)
		}
		cells[[2]string{m.Workload, m.Fault}] = fmt.Sprintf("%d / %d / %d", m.OK, m.Refused, m.Unknown)
	}
	slices.Sort(columns)
	b.WriteString("\n## Workloads under faults\n\nAnswered / refused / of unknown outcome, of the operations that were asked while the fault lasted.\n\n| fault |")
	for _, name := range columns {
		fmt.Fprintf(b, " %s |", name)
	}
	b.WriteString("\n| --- |" + strings.Repeat(" ---: |", len(columns)) + "\n")
	for _, f := range s.Faults {
		fmt.Fprintf(b, "| %s |", f.Name)
		for _, name := range columns {
			fmt.Fprintf(b, " %s |", orDash(cells[[2]string{name, f.Name}]))
		}
		b.WriteString("\n")
	}
	b.WriteString("| **contradictions** |")
	for _, name := range columns {
		fmt.Fprintf(b, " **%d** |", count(s.Findings, func(f check.Finding) bool { return judges[f.Claim] == name }))
	}
	fmt.Fprintf(b, "\n\nContradictions that belong to no workload: %d.\n", count(s.Findings, func(f check.Finding) bool { return judges[f.Claim] == "" }))
}

func count(findings []check.Finding, is func(check.Finding) bool) (n int) {
	for _, f := range findings {
		if is(f) {
			n++
		}
	}
	return n
}

func orDash(text string) string {
	if text == "" {
		return "–"
	}
	return text
}
