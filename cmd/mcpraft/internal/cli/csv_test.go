package cli

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestCSVHoldsOnlyTheTableAndNoFormula(t *testing.T) {
	var stdout, stderr strings.Builder
	a := &App{Stdout: &stdout, Stderr: &stderr}
	a.Flags.Output, a.Flags.NoColor = FormatCSV, true
	err := a.Show(nil, func(p *Page) {
		p.Line("a note")
		p.Fields([2]string{"a", "field"})
		p.Table([]string{"name", "calls"}, [][]string{{`a,"b"`, "1"}, {"=1+1"}, {" @x", "-2"}, {"a;+b", "\t=\x1b"}, {"007", "1234567890123456789"}, {"-", "0.5"}})
		p.Table([]string{"second"}, nil)
	})
	want := strings.Join([]string{"name,calls", `"a,""b""",1`, "'=1+1,", "' @x,'-2", `a;'+b,\x09=\x1b`, "'007,'1234567890123456789", "-,0.5", "", "second", ""}, "\r\n")
	if err != nil || stdout.String() != want || stderr.String() != "a note\na:  field\n" {
		t.Errorf("stdout %q, stderr %q, error %v; want %q", stdout.String(), stderr.String(), err, want)
	}
}

func TestACSVFileStartsWithOneByteOrderMark(t *testing.T) {
	name := filepath.Join(t.TempDir(), "out.csv")
	file, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	a := &App{Stdout: file, Stderr: new(strings.Builder)}
	a.Flags.Output, a.Flags.NoColor = FormatCSV, true
	for range 2 {
		if err := a.Show(nil, func(p *Page) { p.Fields([2]string{"name", "Zoë"}) }); err != nil {
			t.Fatal(err)
		}
	}
	if text, _ := os.ReadFile(name); string(text) != "\ufeff"+strings.Repeat("FIELD,VALUE\r\nname,Zoë\r\n", 2) {
		t.Errorf("the file has %q", text)
	}
}

func TestCSVHasAllPagesUnlessItHasALimit(t *testing.T) {
	list := func(_ context.Context, r *PageFlags) (adminapi.Page[int], adminapi.Info, error) {
		n, _ := strconv.Atoi(r.After)
		return adminapi.Page[int]{Items: []int{n}, Next: TextIf(n < 2, strconv.Itoa(n+1))}, adminapi.Info{}, nil
	}
	for _, c := range []struct {
		format Format
		limit  uint64
		want   int
	}{{FormatCSV, 0, 3}, {FormatCSV, 1, 1}, {FormatTable, 0, 1}} {
		a, r := new(App), &PageFlags{Limit: c.limit}
		a.Flags.Output = c.format
		if page, err := ListPages(t.Context(), a, list, r, &r.After, &r.Limit); err != nil || len(page.Items) != c.want {
			t.Errorf("%+v: %+v, %v", c, page, err)
		}
	}
}
