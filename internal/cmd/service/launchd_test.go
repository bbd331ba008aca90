package service

import (
	"encoding/xml"
	"slices"
	"testing"
)

func TestAgentEscapesItsValues(t *testing.T) {
	var agent struct {
		Command []string `xml:"dict>array>string"`
		Values  []string `xml:"dict>dict>string"`
	}
	command := []string{"/a & b/mcpraft", `<"x'>`}
	err := xml.Unmarshal(launchd{dir: "/a & b"}.Definition(command, []string{"A=b=&"}), &agent)
	if err != nil || !slices.Equal(agent.Command, command) || !slices.Equal(agent.Values, []string{"b=&"}) {
		t.Fatalf("got %q, %v", agent, err)
	}
}
