package problems

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

func TestSignInsOfAllNodesAreEvaluatedTogether(t *testing.T) {
	// of returns sign-ins, oldest first. A digit is a failure on that node, and a dot a success on another node.
	of := func(cause, nodes string) (list []Outcome) {
		for i, node := range nodes {
			o := Outcome{Activity: Logins, Age: int64(len(nodes) - i), Node: string(node)}
			if node != '.' {
				o.Cause = cause
			}
			list = append(list, o)
		}
		return list
	}
	for _, test := range []struct{ cause, nodes, level string }{
		{"not_yet_valid", ".12312", adminapi.ProblemFail},
		{"not_yet_valid", "1.2312", ""},
		{"not_yet_valid", "12312.", ""},
		{auth.FailureCode, "12312", adminapi.ProblemWarn}, // anyone can send a wrong code
		{auth.FailureCode, "1.1.1.1.1.", ""},
		{auth.FailureProvider, "1.1.1.1.1.", adminapi.ProblemFail},
		{auth.FailureClient, "11111", ""},
	} {
		var level strings.Builder
		for _, p := range OfIssuers(Report{IssuerPrefix + "corp": of(test.cause, test.nodes)}) {
			if level.WriteString(p.Level); strings.Contains(p.String(), "{") {
				t.Errorf("%+v: %s", test, p)
			}
		}
		if level.String() != test.level {
			t.Errorf("%+v: the level is %q", test, level.String())
		}
	}
}
