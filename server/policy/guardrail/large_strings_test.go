package guardrail

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// largeJSONResult returns a result whose text is JSON. The last of its strings is last.
func largeJSONResult(last string) string {
	text := "[" + strings.Repeat(`"some ordinary words",`, 10_000) + last + "]"
	return `{"content":[{"type":"text","text":` + string(mcp.Quote(text)) + `}]}`
}

func TestGuardrailsDecodeALargeStringOnce(t *testing.T) {
	m := result(largeJSONResult(`"a\nb"`))
	allocated := func(guardrails int) uint64 {
		in := setOf(t, slices.Repeat([]string{`{"patterns":["EMP-[0-9]+"],"action":"block"}`}, guardrails)...).Inspect(refund())
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, err := in.Response(t.Context(), mcp.ToolsCall, m); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if one, ten := allocated(1), allocated(10); ten > 2*one {
		t.Errorf("one guardrail allocates %d bytes, and ten allocate %d", one, ten)
	}
}

func TestEachGuardrailSearchesTheEscapesInALargeString(t *testing.T) {
	s := setOf(t, `{"patterns":["absent"],"action":"redact"}`, `{"patterns":["EMP-1"],"action":"redact"}`, `{"patterns":["EMP-2"],"action":"redact"}`)
	got, err := inspect(t, s, refund(), kindResult, mcp.ToolsCall, largeJSONResult(`"EMP\u002d1","EMP\u002d2"`))
	if err != nil || strings.Contains(got, "EMP") || strings.Count(got, "[redacted:pattern]") != 2 {
		t.Errorf("the result ends in %s, %v", got[max(0, len(got)-100):], err)
	}
}
