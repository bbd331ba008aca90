package mcpconn

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
)

const (
	png     = "\x89PNG\r\n\x00\xff"
	picture = `{"type":"image","mimeType":"image/png","data":"iVBORw0KAP8="}`
)

// shown is what a program and a person get of a result, and what both are told beside it.
func shown(t *testing.T, result string, to OutFile) (program, told string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	a := &cli.App{Stdout: &stdout, Stderr: &stderr, Getenv: func(string) string { return "" }}
	a.Flags.Output = cli.FormatTable
	if err := ShowResult(a, []byte(result), "content", to); err != nil {
		t.Errorf("%s: %v", result, err)
	}
	return stdout.String(), stderr.String()
}

func TestProgramsGetResultsToTheByte(t *testing.T) {
	for result, want := range map[string]string{
		`{"content":[{"type":"text","text":"a\tb\r\n\u001b[31m\u0000\u200b"}]}`:                            "a\tb\r\n\x1b[31m\x00\u200b",
		`{"content":[{"type":"text","text":"no line end"}]}`:                                               "no line end",
		`{"content":[{"type":"text","text":"a"},{"type":"text","text":"b\n"},{"type":"text","text":"c"}]}`: "a\nb\nc",
		`{"content":[` + picture + `]}`:                                                                    png,
		`{"content":[{"type":"text","text":"taken"},` + picture + `]}`:                                     "taken",
		`{"content":[],"structuredContent":{"total":12345678901234567890}}`:                                "{\n  \"total\": 12345678901234567890\n}\n",
		`{"structuredContent":[1]}`:                                                                        "[\n  1\n]\n",
		`{"content":[{"type":"text","text":"x"}],"structuredContent":{"total":1}}`:                         "x",
		`{"content":[{"type":"resource","resource":{"uri":"a:b","text":"\tx"}}]}`:                          "\tx",
		`{"content":[{"type":"resource_link","uri":"a:b","name":"n"}]}`:                                    "[resource_link a:b]",
		`{"content":[{"type":"text","text":""}]}`:                                                          "",
	} {
		if got, _ := shown(t, result, OutFile{}); got != want {
			t.Errorf("%s gives %q, want %q", result, got, want)
		}
	}
	if _, told := shown(t, `{"content":[{"type":"text","text":"taken"},`+picture+`]}`, OutFile{}); !strings.Contains(told, "image/png, 8 B: save it with --out FILE") {
		t.Errorf("of the picture one is told %q", told)
	}
}

func TestATerminalIsNotObeyed(t *testing.T) {
	var screen bytes.Buffer
	contents, err := ParseContents([]byte(`[{"type":"text","text":"a\tb\r\nc\rd\u001b[31m\n"},` + picture + `]`))
	if err != nil {
		t.Fatal(err)
	}
	if err := ShowContents(new(cli.App), &cli.Page{W: &screen}, contents, "save it with --out FILE"); err != nil {
		t.Fatal(err)
	}
	if want := "a\tb\nc\\x0dd\\x1b[31m\n[image image/png, 8 B: save it with --out FILE]\n"; screen.String() != want {
		t.Errorf("the screen has %q, want %q", &screen, want)
	}
}

func TestResultsGoToAFile(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct{ result, rest, files string }{
		{`{"content":[{"type":"text","text":"a\tb\r\n"}]}`, "", "a\tb\r\n"},
		{`{"content":[{"type":"text","text":"taken"},` + picture + `]}`, "taken", png},
		{`{"content":[` + picture + `,{"type":"audio","data":"AAA"}]}`, "", png + "|\x00\x00"},
		{`{"content":[{"type":"text","text":""}]}`, "", ""},
	} {
		to := OutFile{filepath.Join(dir, "out.png")}
		if err := to.Check(); err != nil {
			t.Fatal(err)
		}
		rest, _ := shown(t, c.result, to)
		var files []string
		for _, name := range []string{"out.png", "out-2.png"} {
			if data, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
				files = append(files, string(data))
			}
			_ = os.Remove(filepath.Join(dir, name)) // the second is rarely there
		}
		if got := strings.Join(files, "|"); got != c.files || rest != c.rest || files == nil {
			t.Errorf("%s writes %q and shows %q, want %q and %q", c.result, got, rest, c.files, c.rest)
		}
	}
}

func TestAFileThatCannotBeWrittenIsRefusedFirst(t *testing.T) {
	dir := t.TempDir()
	for _, path := range []string{filepath.Join(dir, "none", "x"), dir, "-"} {
		if err := (OutFile{path}).Check(); err == nil {
			t.Errorf("%s is taken", path)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the check leaves %v, %v", left, err)
	}
}
