package router

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

func FuzzStoredCall(f *testing.F) {
	stored, _ := record.Marshal(&storedCall{Method: "m", Params: []byte("{}"), Item: "i", Abridged: []string{"a"}, RequestID: "r", Credentials: "k\n"})
	suspended, _ := record.Encode(&suspendedCall{RequestID: "r", Rounds: 1, Guardrails: "[]", Destination: record.ID{7}})
	if got := hex.EncodeToString(stored) + " " + hex.EncodeToString(suspended); got != "01a601616d02427b7d0361690481616105617206626b0a a4016172020103625b5d045007000000000000000000000000000000" {
		f.Errorf("a stored and a suspended call are encoded as %s", got)
	}
	if only, _ := record.Marshal(&storedCall{Instance: receipt.Instance{Replica: 3}}); hex.EncodeToString(only) != "01a2016007a10203" {
		f.Errorf("a stored call without its request is encoded as %x", only)
	}
	f.Add(`"x"`)
	f.Add(`"` + strings.Repeat("x", record.MaxCallRequest) + `"`)
	dispatcher := new(oracle).ask(f).dispatcher
	f.Fuzz(func(t *testing.T, value string) {
		_, _ = record.Unmarshal([]byte(value), new(storedCall)), record.DecodeMessage([]byte(value), new(suspendedCall))
		m, err := mcp.Parse([]byte(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"t","arguments":{"b":1,"a":`+value+`}}}`), mcp.Inbound)
		if err != nil || !json.Valid([]byte(value)) {
			return
		}
		to, err := dispatcher.For("crm", nil, &exchange.Message{Message: m, Request: new(exchange.Request)})
		var c storedCall
		if err := cmp.Or(err, record.Unmarshal([]byte(storeCall(to)), &c)); err != nil {
			t.Fatal(err)
		}
		whole := len(mcp.Field(c.Params, "arguments", "a")) == len(mcp.Field(m.Params(), "arguments", "a"))
		if string(mcp.Field(c.Params, "arguments", "b")) != "1" || whole == slices.Contains(c.Abridged, "a") {
			t.Errorf("stored %.100s, abridged %q", c.Params, c.Abridged)
		}
	})
}
