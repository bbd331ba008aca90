package cli

import (
	"bytes"
	"testing"
)

func TestContinuedTablesShareTheHeaderAndColumnWidths(t *testing.T) {
	var out bytes.Buffer
	a := &App{Stdout: &out, Flags: GlobalFlags{Output: FormatTable}, Getenv: func(string) string { return "" }}
	a.ContinueTables()
	for _, row := range [][]string{{"n1-100", "ok"}, {"s-1", "failed"}} {
		if err := a.Show(nil, func(p *Page) { p.Table([]string{"ID", "OUTCOME"}, [][]string{row}) }); err != nil {
			t.Fatal(err)
		}
	}
	if want := "ID      OUTCOME\nn1-100  ok\ns-1     failed\n"; out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
}
