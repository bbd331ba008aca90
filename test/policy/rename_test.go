package policy

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
)

const renameSteps = 12

// namingRules holds commands that keep the role agent from refunding at the server billing.
var namingRules = []string{
	"guardrails put rule --on billing__refund --action block",
	"guardrails put rule --on *__ref* --except other__* --action block",
	"guardrails put rule --on server/billing --when tool.name=='refund' --action block",
	"auth roles put agent --on * --except billing__refund",
	"tools hide billing__refund",
	"limits put rule --limit 0 --window 1m --on billing__refund",
	"tools reject billing refund",
}

// TestNewNamesEscapeNoRestriction runs random sequences of renames, listings, pins, removals and restarts. After each step,
// a user tries to refund at every node and endpoint.
func TestNewNamesEscapeNoRestriction(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		for seed, rule := range namingRules {
			t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runRenames(t, rule, rand.New(rand.NewPCG(uint64(seed), 0))) })
		}
	})
}

func runRenames(t *testing.T, rule string, random *rand.Rand) {
	c := clustertest.Start(t, 3)
	billing, address := fakes.StartBilling(t)
	c.MustAll("upstreams add billing "+address, "virtual put desk --tools billing__*", "auth roles put agent --on *", rule)
	token := strings.TrimSpace(c.Must("token", "create", "agent", "--role", "agent"))
	everywhere := func(tool string) (responses string) {
		for _, node := range c.MCPAddrs() {
			responses += post(t, token, node+"/mcp", "tools/call", "billing__"+tool) + post(t, token, node+"/servers/billing/mcp", "tools/call", tool) +
				post(t, token, node+"/servers/desk/mcp", "tools/call", "billing__"+tool) + post(t, token, node+"/servers/desk/mcp", "tools/call", tool)
		}
		return responses
	}
	name := "refund"
	rename := func(step int) {
		name = fmt.Sprint("pay_back_", step)
		t.Log("the server renames its tool to", name)
		billing.Rename(name, "amount")
	}
	for step := range renameSteps {
		switch node := random.IntN(len(c.Nodes)); random.IntN(8) {
		case 0, 1:
			rename(step)
		case 2:
			c.Says(0, "upstreams refresh billing")
		case 3:
			t.Log("a client lists the tools")
			post(t, token, c.MCPAddrs()[node]+"/servers/billing/mcp", "tools/list", "")
		case 4:
			c.Says(0, "upstreams set billing --pin "+[]string{"report", "changes"}[random.IntN(2)])
		case 5:
			t.Log("a node restarts")
			c.StopAndStart(node)
		case 6:
			t.Log("the server is removed and added")
			c.MustAll("upstreams rm billing --yes", "upstreams add billing "+address)
		case 7:
			t.Log("the pin is off for one listing")
			c.MustAll("upstreams set billing --pin off --yes", "upstreams refresh billing", "upstreams set billing --pin report")
		}
		for _, delay := range []time.Duration{0, settlingTime} {
			time.Sleep(delay)
			if everywhere(name); billing.TakeRefunds() > 0 {
				t.Fatalf("%s has escaped the rule: %s", name, rule)
			}
		}
		if got := everywhere("lookup"); strings.Count(got, `"found"`) != 3*len(c.Nodes) {
			t.Fatalf("the unchanged tool has stopped: %s", got)
		}
	}
	rename(renameSteps)
	post(t, token, c.MCPAddrs()[random.IntN(len(c.Nodes))]+"/servers/billing/mcp", "tools/list", "")
	time.Sleep(settlingTime)
	if status, _, _ := c.Run("status"); !strings.Contains(status, "mcpraft tools approve billing "+name) {
		t.Errorf("no problem names the approval:\n%s", status)
	}
	if got := everywhere(name); strings.Count(got, "mcpraft tools review billing") < 2*len(c.Nodes) {
		t.Errorf("the errors name no next step: %s", got)
	}
	c.Says(0, "tools approve billing --yes "+name)
	time.Sleep(settlingTime)
	if got := everywhere(name); billing.TakeRefunds() != 3*len(c.Nodes) {
		t.Errorf("the approved tool does not run: %s", got)
	}
}

// post sends a request without a session, and returns the response.
func post(t *testing.T, token, endpoint, method, tool string) string {
	body := fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":%q,"params":{"name":%q,"_meta":{`+
		`"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`, method, tool)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+endpoint, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {method}, "Mcp-Name": {tool},
	}
	r.Close = true // nodes restart
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // a truncated response matches nothing
	return string(text) + "\n"
}
