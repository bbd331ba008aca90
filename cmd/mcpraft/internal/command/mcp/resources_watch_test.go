package mcp

import (
	"bufio"
	"bytes"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

func TestAWatchCountsNoUpdateThatNobodyToldOf(t *testing.T) {
	var out bytes.Buffer
	w := resourceWatch{app: &cli.App{Stdout: &out}, lines: bufio.NewReader(strings.NewReader(
		`{"jsonrpc":"2.0","method":"notifications/resources/updated","params":{"uri":"x://begun","_meta":{"io.github.mcpraft/begun":true}}}
{"jsonrpc":"2.0","method":"notifications/resources/updated","params":{"uri":"x://changed"}}
{"jsonrpc":"2.0","method":"notifications/resources/updated","params":{"uri":"x://changed","_meta":{"io.github.mcpraft/begun":true}}}
`))}
	w.app.Flags.Output = cli.FormatTable
	for range 3 {
		if _, err := w.next(); err != nil {
			t.Fatal(err)
		}
	}
	if w.seen != 2 || strings.Contains(out.String(), "begun") || strings.Count(out.String(), "x://changed") != 2 {
		t.Errorf("%d changes:\n%s", w.seen, &out)
	}
}
