package approval

import (
	"bytes"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
)

func TestGuardrailsRecognizeTheNoticeOfARepeat(t *testing.T) {
	marked := markRepeated(mcp.Answer("1", []byte(`{"content":[]}`)), 7).Result()
	if !bytes.Contains(marked, []byte(`"text":"`+guardrail.RepeatNotice)) {
		t.Errorf("truncation would cut the notice in %s", marked)
	}
}
