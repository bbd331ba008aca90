package cli

import (
	"strings"
	"testing"
)

func TestCSVHoldsOnlyTheTableAndNoFormula(t *testing.T) {
	var stdout, stderr strings.Builder
	a := &App{Stdout: &stdout, Stderr: &stderr}
	a.Flags.Output, a.Flags.NoColor = FormatCSV, true
	err := a.Show(nil, func(p *Page) {
		p.Line("a note")
		p.Table([]string{"name", "calls"}, [][]string{{`a,"b"`, "1"}, {"=1+1"}, {" @x", "-2"}, {"a;+b", "\t=\x1b"}})
	})
	want := strings.Join([]string{"name,calls", `"a,""b""",1`, "'=1+1,", "' @x,'-2", `a;'+b,\x09=\x1b`, ""}, "\r\n")
	if err != nil || stdout.String() != want || stderr.String() != "a note\n" {
		t.Errorf("stdout %q, stderr %q, error %v; want %q", stdout.String(), stderr.String(), err, want)
	}
}
