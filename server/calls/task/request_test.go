package task

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestLargeRequestRetainsItsSmallArguments(t *testing.T) {
	large := `"` + strings.Repeat("é", MaxParams) + `"`
	params := `{"name":"call_tool","task":{},"arguments":{"arguments":{"text":` + large + `,"rows":[1,` + large + `],"path":"/tmp/a"},"name":"write"}}`
	r := NewRequest([]byte(params), "", &exchange.Caller{})
	rest := mcp.WithoutField(r.Params, "arguments", "arguments", "text")
	if want := `{"name":"call_tool","arguments":{"name":"write","arguments":{"path":"/tmp/a","rows":[1]}}}`; string(rest) != want {
		t.Errorf("the params without the text are %.200s, want %s", rest, want)
	}
	if !r.Partial || len(r.Params) > MaxParams || !strings.Contains(string(r.Params), `"text":"ééé`) {
		t.Errorf("Partial is %v, and the params have %d bytes: %.200s", r.Partial, len(r.Params), r.Params)
	}
}

func FuzzAbridge(f *testing.F) {
	for limit := range uint8(60) {
		f.Add(`{"a":"\u0001\u0001<<<<<<<é","b":[1,22,{"c":3}],"d":{"e":{"f":12345678}}}`, limit)
	}
	f.Fuzz(func(t *testing.T, value string, limit uint8) {
		if value != strings.TrimSpace(value) || (strictjson.Rules{}).Valid([]byte(value)) != nil {
			return
		}
		if got := abridge([]byte(value), int(limit), maxAbridgedDepth); got != nil && (len(got) > int(limit) || !json.Valid(got) || got[0] != value[0]) {
			t.Errorf("abridge(%s, %d) = %s", value, limit, got)
		}
	})
}
