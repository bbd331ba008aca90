package mcp

import (
	"bytes"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestOnlyTheGatewaysFailureOfAToolCallIsAToolError(t *testing.T) {
	const modern = `"_meta":{"` + MetaProtocolVersion + `":"2026-07-28"}`
	lost := FromFault(fault.New(fault.OutcomeUnknown, "lost"), "r")
	denied := fault.New(fault.Forbidden, "denied")
	for name, test := range map[string]struct {
		method, params string
		err            *Error
		converts       bool
	}{
		"legacy":                {ToolsCall, `{}`, lost, true},
		"modern":                {ToolsCall, `{` + modern + `}`, lost, true},
		"task":                  {ToolsCall, `{"task":{}}`, lost, false},
		"null task":             {ToolsCall, `{"task":null}`, lost, true},
		"prompt":                {PromptsGet, `{}`, lost, false},
		"server's error":        {ToolsCall, `{}`, &Error{Code: lost.Code, Message: lost.Message, Data: lost.Data}, false},
		"invalid request":       {ToolsCall, `{}`, FromFault(fault.New(fault.Invalid, "bad"), "r"), false},
		"authentication":        {ToolsCall, `{}`, FromFault(fault.New(fault.Unauthenticated, "who"), "r"), false},
		"denial during a call":  {ToolsCall, `{}`, FromFault(denied, "r"), true},
		"invisible tool":        {ToolsCall, `{}`, FromRejection(denied, "r"), false},
		"denial of a seen tool": {ToolsCall, `{}`, FromRejection(fault.New(fault.Forbidden, "denied: %w", ErrVisible), "r"), true},
		"quota before a lookup": {ToolsCall, `{}`, FromRejection(fault.New(fault.Quota, "full"), "r"), true},
	} {
		request, failure := Request("1", test.method, []byte(test.params)), Failed("1", test.err)
		got := ForModel(request, failure)
		if (got.Kind() == KindResult) != test.converts || !bytes.Equal(FromToolError(got).Bytes(), failure.Bytes()) {
			t.Errorf("%s: the client receives %s", name, got.Bytes())
		}
		if test.converts && (Field(got.Result(), "resultType") != nil) != request.IsModern() {
			t.Errorf("%s: %s has the form of the other era", name, got.Result())
		}
	}
}
