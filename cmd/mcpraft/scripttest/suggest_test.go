package scripttest

import "testing"

func TestUnknownCommandsGetUsefulHints(t *testing.T) {
	for word, hint := range map[string]string{
		"get":     "as in: mcpraft upstreams get",
		"restart": "as in: mcpraft upstreams restart",
		"mcp":     "use mcpraft upstreams",
		"call":    "did you mean mcpraft tools call?",
		"grant":   "did you mean mcpraft auth grant?",
		"grants":  "did you mean mcpraft auth review?",
		"new":     "to list the commands",
		"tp":      "did you mean top?",
		"stauts":  "did you mean status?",
	} {
		fails(t, 2, hint, word)
	}
}
