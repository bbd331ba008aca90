package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestAnUpstreamsTextGetsNoStepsOfInit(t *testing.T) {
	const text = "see cluster cert init"
	var out bytes.Buffer
	a := &App{Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }, Flags: GlobalFlags{Output: FormatTable}}
	a.fromInit.seen.Store(true)
	a.Fail(fault.New(fault.Unavailable, "the call failed: %s", text))
	a.Note("m: %s", text)
	_ = a.Show(nil, func(p *Page) {
		p.Text(text)
		p.Table([]string{"DESCRIPTION"}, [][]string{{text}})
		p.Line("upstream m is failing: first line\n%s", text)
	})
	if strings.Contains(out.String(), "this cluster is from mcpraft init") {
		t.Errorf("got:\n%s", &out)
	}
}
