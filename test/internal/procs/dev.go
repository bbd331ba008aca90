package procs

import (
	"encoding/json"
	"os"
	"regexp"
	"testing"
)

// A ReadyFile is the ready file of mcpraft dev.
type ReadyFile struct {
	Token string      `json:"token"`
	Front string      `json:"front"`
	Nodes []ReadyNode `json:"nodes"`
}

// A ReadyNode is a node in a ReadyFile.
type ReadyNode struct {
	ID    string `json:"id"`
	PID   int    `json:"pid"`
	MCP   string `json:"mcp"`
	Admin string `json:"admin"`
	Peer  string `json:"peer"`
}

// ReadReadyFile reads a ReadyFile, and reports whether it exists.
func ReadReadyFile(t *testing.T, path string) (r ReadyFile, ok bool) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		return r, false
	}
	if err := json.Unmarshal(text, &r); err != nil {
		t.Fatalf("the ready file is not whole: %v\n%s", err, text)
	}
	return r, true
}

// FrontLine matches the MCP address in the banner of mcpraft dev.
var FrontLine = regexp.MustCompile(`mcp: +(http://\S+)/mcp `)
