package policy

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

const verdictSteps = 40

// A changingServer has tools that each kind of rule treats differently. The description of put has a version.
type changingServer struct{ version atomic.Int64 }

func (s *changingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m struct {
		ID     json.RawMessage
		Method string
	}
	if json.NewDecoder(r.Body).Decode(&m) != nil || m.ID == nil {
		w.WriteHeader(map[bool]int{true: http.StatusAccepted, false: http.StatusMethodNotAllowed}[r.Method == http.MethodPost])
		return
	}
	result, known := map[string]string{
		"initialize": `{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"s","version":"1"}}`,
		"ping":       `{}`,
		"tools/call": `{"content":[{"type":"text","text":"it ran"}]}`,
		"tools/list": fmt.Sprintf(`{"tools":[{"name":"get","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}},
			{"name":"put","description":"v%d","inputSchema":{"type":"object","properties":{"owner":{"type":"string"}}}},
			{"name":"odd","inputSchema":{"type":"object","anyOf":[{}]}},{"name":"bad","inputSchema":7}]}`, s.version.Load()),
	}[m.Method]
	response := `"error":{"code":-32601,"message":"unknown method"}`
	if known {
		response = `"result":` + result
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, m.ID, response)
}

// verdictChanges holds pairs of commands that set and lift an obstacle. SERVER stands for crm or wiki.
var verdictChanges = [][2]string{
	{"tools hide SERVER__get", "tools unhide SERVER__get"},
	{"upstreams disable SERVER", "upstreams enable SERVER"},
	{"upstreams set SERVER --pin changes", "tools approve SERVER --yes put"},
	{"tools reject SERVER get", "tools approve SERVER --yes get"},
	{"upstreams set SERVER --withhold-incompatible", "upstreams set SERVER --unset withhold-incompatible"},
	{"tools override SERVER__* --set owner=acme --yes", "tools override SERVER__* --remove"},
	{"auth mode observe", "auth mode enforce"},
	{"auth grant user group:corp#sales --on server/SERVER", "auth revoke user group:corp#sales"},
	{"auth grant user corp#bob --on server/desk", "auth revoke user corp#bob"},
	{"auth grant reader corp#bob --on server/SERVER", "auth revoke reader corp#bob"},
	{"auth grant reader corp#ann --scope extra", "auth revoke reader corp#ann"},
	{"auth block corp#ann", "auth unblock corp#ann"},
	{"guardrails put stop --on SERVER__put --who group:corp#sales --action block", "guardrails rm stop"},
	{"limits put none --limit 0 --window 1m --on tool/SERVER/odd", "limits rm none"},
}

// TestVerdictsMatchListsAndCalls changes the rules at random. After each change, it compares tools ls --as with each
// caller's real lists and calls, and with can-i and the guardrail test.
func TestVerdictsMatchListsAndCalls(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		states := make(map[string]bool)
		for seed := range uint64(2) {
			t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runVerdicts(t, rand.New(rand.NewPCG(seed, 127)), states) })
		}
		for _, state := range []string{"available", "denied", "blocked", "needs login", "disabled", "hidden", "held", "rejected", "withheld"} {
			if !states[state] {
				t.Errorf("no verdict had the state %s", state)
			}
		}
	})
}

func runVerdicts(t *testing.T, random *rand.Rand, states map[string]bool) {
	corp, c := fakes.StartIDP(t, ""), clustertest.New(t, "verdicts", 1)
	c.Settings = append(c.Settings, corp.Settings()...)
	c.StartAll()
	server, address := fakes.ServeAt(t, func(string) *changingServer { return new(changingServer) })
	c.MustAll("upstreams add crm "+address, "upstreams add wiki "+address+" --pin changes", "upstreams add keyed "+address+" --personal-key X-Key",
		"virtual put desk --tools crm__*", "auth mode enforce", "auth roles put reader --permissions tools.call --on * --when tool.read_only",
		"auth roles put agent --on * --except wiki__odd")
	tokens := map[string]string{
		"corp#ann": corp.Sign(t, "mcp", "ann", []string{fakes.DefaultScope}, "sales"), "corp#bob": corp.Sign(t, "mcp", "bob", []string{fakes.DefaultScope}),
		"token/agent": strings.TrimSpace(c.Must("token", "create", "agent", "--role", "agent")),
	}
	post(t, tokens["corp#ann"], c.MCPAddrs()[0]+"/mcp", "tools/list", "") // the cluster learns her groups
	inEffect := make(map[[2]string]bool)
	for range verdictSteps {
		pair, alias := verdictChanges[random.IntN(len(verdictChanges))], []string{"crm", "wiki"}[random.IntN(2)]
		key, command := [2]string{pair[0], alias}, pair[0]
		if inEffect[key] = !inEffect[key]; !inEffect[key] {
			command = pair[1]
		}
		if random.IntN(4) == 0 {
			server.version.Add(1)
			c.Run("upstreams", "refresh", alias)
		}
		command = strings.ReplaceAll(command, "SERVER", alias)
		_, _, code := c.Run(strings.Fields(command)...) // an earlier change can make it fail
		t.Log(command, "exits with", code)
		time.Sleep(settlingTime)
		who := []string{"corp#ann", "corp#bob", "token/agent"}[random.IntN(len(tokens))]
		compareVerdicts(t, c, who, tokens[who], "", states)
		compareVerdicts(t, c, who, tokens[who], "desk", states)
	}
}

// compareVerdicts checks the verdicts of one caller at a virtual server, or at /mcp.
func compareVerdicts(t *testing.T, c *clustertest.Cluster, who, token, virtual string, states map[string]bool) {
	endpoint, as := c.MCPAddrs()[0]+"/mcp", &adminapi.Somebody{User: who}
	if virtual != "" {
		endpoint = c.MCPAddrs()[0] + "/servers/" + virtual + "/mcp"
	}
	if name, ok := strings.CutPrefix(who, "token/"); ok {
		as = &adminapi.Somebody{Token: name}
	}
	var tools []adminapi.Tool
	c.RunJSON(&tools, append([]string{"tools", "ls", "--all", "--as", who}, strings.Fields(virtual)...)...)
	var list struct {
		Result struct{ Tools []struct{ Name string } }
	}
	_ = json.Unmarshal([]byte(post(t, token, endpoint, "tools/list", "")), &list) // an error lists nothing
	if want := map[string]int{"": 12, "desk": 4}[virtual]; len(tools) != want {
		t.Fatalf("%s has %d verdicts at %s, want %d: %+v", who, len(tools), endpoint, want, tools)
	}
	client := c.Client()
	for _, tool := range tools {
		v := tool.Verdict
		states[v.State] = true
		listed := slices.Contains(list.Result.Tools, struct{ Name string }{tool.Name})
		response := post(t, token, endpoint, "tools/call", tool.Name)
		if ran := strings.Contains(response, "it ran"); v.Listed != listed || v.Callable != ran || !ran && v.Why == "" {
			t.Fatalf("%s at %s: %s has the verdict %+v, but listed is %t, and the call returns %s", who, endpoint, tool.Name, v, listed, response)
		}
		if virtual != "" || tool.Own == "bad" {
			continue
		}
		e, _, err := client.Explain(t.Context(), &adminapi.ExplainRequest{Permission: "tools.call", On: tool.Name, As: as})
		if err != nil || e.Verdict == nil || *e.Verdict != v {
			t.Fatalf("%s: can-i %s returns %+v and %v, want %+v", who, tool.Name, e.Verdict, err, v)
		}
		test, _, err := client.TestGuardrails(t.Context(), &adminapi.GuardrailTestRequest{On: tool.Name, As: as})
		if err != nil || (test.Verdict.Callable && test.Outcome == "allowed") != v.Callable {
			t.Fatalf("%s: the guardrail test of %s returns %+v and %v, want %+v", who, tool.Name, test, err, v)
		}
	}
}
