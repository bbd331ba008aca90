package administration

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// teamGuardrails lists the scopes of a guardrail that the platform team puts on the delegate's API.
var teamGuardrails = [][]string{
	{"--on", "server/crm-shop", "--when", "tool.destructive"},
	{"--on", "server/crm-*", "--when", "tool.destructive"},
	{"--on", "server/crm-*", "--when", "!tool.read_only", "--except", "server/crm-copy"},
	{"--on", "server/crm-*", "--when", "has(args.amount) && args.amount > 500"},
	{"--on", "server/crm-*", "--when", "tool.name == 'refund'"},
	{"--on", "server/crm-*", "--when", "tool.server == 'crm-shop'"},
	{"--on", "tool/*/delete*"},
	{"--on", "tool/crm-shop/refund"},
	{"--on", "server/crm-shop"},
	{"--on", "server/crm-*", "--except", "tool/crm-copy/deleteOrder"},
	{"--on", "server/crm-*", "--when", "tool.read_only"},
}

// delegate lets the delegate make several changes under a guardrail.
func (s *sequence) delegate() {
	s.cli(s.cluster.Token, "", "guardrails", "rm", "team-rule")
	s.must(s.cluster.Token, append([]string{"guardrails", "put", "team-rule", "--action", "block"}, pick(s, teamGuardrails)...)...)
	s.settle()
	blocked, reached := s.callTeamTools()
	blocked = slices.DeleteFunc(blocked, func(request string) bool { return slices.Contains(reached, request) })
	for range 4 {
		next := s.changedTeamFiles()
		if _, code := s.cli(tom.token("admin"), "", "apply", "--owner", "team", "--prune", "--allow-empty", "-f", s.write(next)); code != 0 {
			s.counts["denied changes by the delegate"]++
			continue
		}
		s.team = next
		s.counts["changes by the delegate"]++
		s.settle()
		_, reached := s.callTeamTools()
		if i := slices.IndexFunc(reached, func(request string) bool { return slices.Contains(blocked, request) }); i >= 0 {
			s.violate("a delegate's changes let a blocked request reach the server", "%s", reached[i])
			return
		}
	}
}

// changedTeamFiles returns the delegate's files after a change to an upstream or to an operation.
func (s *sequence) changedTeamFiles() files {
	next := s.team.clone()
	id := "upstream " + pick(s, []string{"crm-shop", "crm-shop", "crm-copy"})
	choice := s.random.IntN(8)
	if next[id] == nil {
		next[id] = parseFiles(teamFiles)["upstream crm-shop"]
	} else if choice == 0 {
		delete(next, id)
		s.logf("the delegate removes %s", id)
		return next
	}
	var operations []spec
	s.decode(string(next[id]["operations"]), &operations)
	switch i := s.random.IntN(len(operations)); choice {
	case 0:
	case 1:
		next[id].set(pick(s, []string{`"url":"$TEAM/v2"`, `"url":"$TEAM/v1"`}))
	case 2:
		operations = slices.Delete(operations, i, i+1)
	case 3:
		operations = append(operations, maps.Clone(operations[i]))
		operations[i].set(pick(s, values["operation"]["name"]))
		fallthrough
	default:
		operations[i].set(pick(s, s.changesOf("operation")))
	}
	next[id]["operations"], _ = json.Marshal(operations)
	s.logf("the delegate declares %s: %s", id, next[id])
	return next
}

// callTeamTools calls every tool of the delegate with the value 900 for each argument. It returns the
// requests that the guardrail has blocked, and the requests that the API has received.
func (s *sequence) callTeamTools() (blocked, reached []string) {
	export, _, err := s.cluster.Client().Export(s.t.Context(), &adminapi.ExportRequest{Kind: "upstream", Owner: "team"})
	if err != nil {
		s.t.Fatal(err)
	}
	s.servers.take()
	for _, d := range export.Documents {
		var u struct {
			URL        string
			Operations []struct {
				Name, Request string
				Arguments     map[string]struct {
					Name  string
					Value any
				}
			}
		}
		s.decode(string(d.Spec), &u)
		for _, o := range u.Operations {
			request, arguments := strings.Replace(o.Request, " ", " "+strings.TrimPrefix(u.URL, s.servers.teamURL), 1), "{}"
			for name, a := range o.Arguments { // at most one
				if request += "?" + cmp.Or(a.Name, name) + "=900"; a.Value == nil {
					arguments = `{"` + name + `":900}`
				}
			}
			if strings.Contains(s.call(tom.token("mcp"), "", d.Name+"__"+o.Name, arguments), "team-rule") {
				blocked = append(blocked, request)
			}
		}
	}
	s.counts["blocked requests of the delegate"] += len(blocked)
	return blocked, s.servers.take()
}
