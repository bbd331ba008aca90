package mcp

import "testing"

func TestMethodOfAResultIsToldByItsMembers(t *testing.T) {
	for result, want := range map[string]string{
		`{"content":[]}`: ToolsCall, `{"_meta":{},"messages":[]}`: PromptsGet, `{"tools":[]}`: ToolsList, `{"contents":[]}`: ResourcesRead, `{"x":[]}`: "",
	} {
		if got := MethodOf([]byte(result)); got != want {
			t.Errorf("%s: %q, want %q", result, got, want)
		}
	}
}
