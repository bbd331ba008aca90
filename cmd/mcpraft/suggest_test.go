package main

import "testing"

func TestUnknownCommandsGetUsefulHints(t *testing.T) {
	for word, hint := range map[string]string{
		"get":     "as in: mcpraft upstreams get",
		"restart": "as in: mcpraft upstreams restart",
		"mcp":     "use mcpraft upstreams",
		"new":     "to list the commands",
		"tp":      "did you mean top?",
		"stauts":  "did you mean status?",
	} {
		fails(t, 2, hint, word)
	}
}
