package approval

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

type hashKeys struct{ Keys }

func (hashKeys) MAC(purpose string, parts ...[]byte) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %q", purpose, parts))
	return sum[:16]
}

func (k hashKeys) Verify(purpose string, mac []byte, parts ...[]byte) bool {
	return bytes.Equal(mac, k.MAC(purpose, parts...))
}

func TestBindingCoversTheWholeCall(t *testing.T) {
	a := newApprovals(t, nil)
	binding := func(arguments string, change func(*Call)) record.ID {
		c := &Call{Caller: &exchange.Caller{}, Server: "crm", Tool: "refund", Guardrails: []Requirement{{Name: "g"}}}
		change(c)
		id, _ := a.bindingOf(c, []byte(arguments))
		return id
	}
	const arguments = `{"a":1,"b":"x"}`
	same := func(*Call) {}
	seen := map[record.ID]bool{binding(arguments, same): true}
	if !seen[binding(`{"b":"\u0078","a":1}`, same)] {
		t.Error("the order of members or an escape changes the binding")
	}
	for _, other := range []string{`{"a":1.0,"b":"x"}`, `{"a":1,"b":"y"}`, `{"a":1,"b":"x","c":null}`} {
		seen[binding(other, same)] = true
	}
	for _, change := range []func(*Call){
		func(c *Call) { c.Caller.Principal.Subject = "x" }, func(c *Call) { c.Caller.Principal.Issuer = "x" }, func(c *Call) { c.Client = "x" },
		func(c *Call) { c.Server = "x" }, func(c *Call) { c.Revision++ }, func(c *Call) { c.Tool = "x" }, func(c *Call) { c.Definition = []byte("x") },
		func(c *Call) { c.Guardrails[0].Revision++ },
	} {
		seen[binding(arguments, change)] = true
	}
	if len(seen) != 12 {
		t.Errorf("12 different calls have %d bindings", len(seen))
	}
}

func FuzzRoundState(f *testing.F) {
	want := round{17, 2, "a.b"}
	golden := want.encode(hashKeys{}, record.ID{1})
	if got, ok := decodeRound(hashKeys{}, record.ID{1}, golden); !ok || got != want || golden != "mcpraft-approval-1.a-17.2.u_82BKZNMfwtYZVxeadnxA.a.b" {
		f.Fatalf("%s decodes to %v, %t", golden, got, ok)
	}
	f.Add(golden)
	f.Add(strings.Replace(golden, ".2.", ".3.", 1))
	f.Fuzz(func(t *testing.T, state string) {
		if got, ok := decodeRound(hashKeys{}, record.ID{1}, state); ok && got != want {
			t.Errorf("%s was accepted as %v", state, got)
		}
		if _, ok := decodeRound(hashKeys{}, record.ID{2}, state); ok {
			t.Errorf("%s was accepted for another call", state)
		}
	})
}

func TestUntrustedTextIsInert(t *testing.T) {
	const arguments = "{\"a\":\"<!channel> ` \u202e\ufe01\",\"n\":1.0}"
	slack := string(slackMessage(&adminapi.Approval{ID: "a-1", Tool: "<@all>", Arguments: arguments}, "https://a.example"))
	if strings.Contains(slack, "<!") || strings.Contains(slack, "<@") || strings.ContainsAny(slack, "\u202e\ufe01") || strings.Count(slack, "`") != 8 {
		t.Errorf("Slack receives %s", slack)
	}
	if form := string((&Held{Arguments: []byte(arguments)}).Elicitation()); !strings.Contains(form, `\\u202e\\ufe01`) || !strings.Contains(form, "1.0") {
		t.Errorf("the user sees %s", form)
	}
}
