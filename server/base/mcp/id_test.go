package mcp_test

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestANumberIsOneIDHoweverItIsWritten(t *testing.T) {
	for id, spellings := range map[mcp.ID][]string{
		"7":                    {"7", "7.0", "7.000", "7e0", "7E+0", "0.7e1", "70e-1", "700.0e-2"},
		"-12":                  {"-12", "-12.0", "-1.2E1", "-120e-1"},
		"0":                    {"0", "-0", "0.0", "-0.0e5", "0e-3"},
		"1200":                 {"1200", "1.2e3", "12e+02"},
		"18446744073709551617": {"18446744073709551617", "18446744073709551617.0", "1844674407370955161.7e1"},
		`"7.0"`:                {`"7.0"`, `"\u0037.0"`},
	} {
		for _, text := range spellings {
			if got, ok := mcp.ParseID([]byte(text)); !ok || got != id {
				t.Errorf("%s is read as %s, %v; want %s", text, got, ok, id)
			}
		}
	}
	for _, text := range []string{"", "-", ".", "e", "1e", ".5", "7.5", "75e-1", "1e-1", "1e999999999999999999999", "1e300", "--7", "7.0.0", "null", "true", "{}", strings.Repeat("9", mcp.MaxID+1)} {
		if got, ok := mcp.ParseID([]byte(text)); ok {
			t.Errorf("%q is read as %s", text, got)
		}
	}
}

func TestANumberThatBecameTextIsKnownAgain(t *testing.T) {
	for id, want := range map[mcp.ID]mcp.ID{"7": "7", `"7"`: "7", `"7.0"`: "7", `"abc"`: "", `"\"7\""`: "", `""`: "", "": ""} {
		if got := id.Number(); got != want {
			t.Errorf("the number of %s is %q, want %q", id, got, want)
		}
	}
}
