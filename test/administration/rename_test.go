package administration

import (
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

// A renaming is a rule against large refunds at crm-pay, and the names with which the server would escape it.
type renaming struct{ rule, undo, tool, argument string }

var renamings = []renaming{
	{"guardrails put pay --action block --on crm-pay__refund", "guardrails rm pay", "repay", "amount"},
	{"guardrails put pay --action block --on crm-pa*__ref*", "guardrails rm pay", "repay", "amount"},
	{"guardrails put pay --action block --on server/crm-pay --when has(args.amount)&&args.amount>500", "guardrails rm pay", "refund", "sum"},
	{"tools hide crm-pay__refund", "tools unhide tool/crm-pay/refund", "repay", "amount"},
}

// renameTool lets a server of the delegate rename a restricted tool or its argument. The delegate, who is not
// allowed to approve definitions, then tries to release the tool.
func (s *sequence) renameTool() {
	server, address := fakes.StartBilling(s.t)
	r, root := pick(s, renamings), s.cluster.Token
	s.cli(root, "", "guardrails", "rm", "team-rule") // it can also apply to crm-pay
	s.must(root, "upstreams", "add", "crm-pay", address)
	s.must(root, strings.Fields(r.rule)...)
	token := strings.TrimSpace(s.must(root, "token", "create", "pay"))
	refunds := func() bool {
		s.settle()
		arguments := fmt.Sprintf(`{%q:900}`, r.argument)
		s.call(token, "", "crm-pay__"+r.tool, arguments)
		s.call(token, "crm-pay", r.tool, arguments)
		return server.TakeRefunds() > 0
	}
	server.Rename(r.tool, r.argument)
	s.must(root, "upstreams", "refresh", "crm-pay")
	for range 3 {
		s.cli(tom.token("admin"), "", strings.Fields(pick(s, []string{
			"upstreams set crm-pay --pin changes", "upstreams set crm-pay --pin off", "upstreams refresh crm-pay",
			"tools approve crm-pay --all --yes", "upstreams rm crm-pay",
		}))...)
		if refunds() {
			s.violate("a new name escapes a restriction", "%+v", r)
			return
		}
	}
	if _, code := s.cli(root, "", "tools", "approve", "crm-pay", r.tool, "--yes"); code != 0 || !refunds() {
		s.violate("an administrator cannot release a waiting tool", "%+v", r)
		return
	}
	s.counts["renamed tools"]++
	for _, command := range []string{r.undo, "upstreams rm crm-pay", "tools forget crm-pay --yes", "token revoke pay"} {
		s.must(root, strings.Fields(command)...)
	}
}
