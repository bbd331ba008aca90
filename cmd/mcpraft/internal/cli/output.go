package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"text/tabwriter"

	"golang.org/x/term"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Format is an output format for command results.
type Format string

const (
	FormatTable Format = "table" // human-readable columns or aligned fields
	FormatJSON  Format = "json"  // one JSON value, snake_case, times in RFC 3339
	FormatYAML  Format = "yaml"  // the same value as YAML
	FormatCSV   Format = "csv"   // the tables, for a spreadsheet
)

// Formats lists the values of --output.
var Formats = []string{string(FormatTable), string(FormatJSON), string(FormatYAML), string(FormatCSV)}

// HasTables reports whether f shows what a command draws on a Page, and not its encoded result.
func (f *Format) HasTables() bool { return *f == FormatTable || *f == FormatCSV }

func (f *Format) String() string { return string(*f) }

func (f *Format) Type() string { return "FORMAT" }

func (f *Format) Set(s string) error {
	if !slices.Contains(Formats, s) {
		return fmt.Errorf("unknown format %q, use one of %s", s, strings.Join(Formats, ", "))
	}
	*f = Format(s)
	return nil
}

// Show writes a command's result to standard output. For JSON and YAML it encodes value, a struct
// with json tags or a slice of them. For tables and CSV it calls human. It writes nothing on error.
func (a *App) Show(value any, human func(*Page)) error {
	if err := a.Flags.layout.check(a.Flags.Output); err != nil {
		return err
	}
	var b bytes.Buffer
	var steps []fault.Step
	switch a.Flags.Output {
	case FormatJSON, FormatYAML:
		text, err := a.Encode(value)
		if err != nil {
			return err
		}
		b.Write(text)
	default:
		p := &Page{W: &b, Color: a.Color(a.Stdout), Exact: !IsTerminal(a.Stdout), layout: &a.Flags.layout, Width: TerminalWidth(a.Stdout), issuers: a.Issuers, names: &a.names}
		if a.Flags.Output == FormatCSV {
			p.sheet, p.W, p.Color = new(sheet), a.Stderr, a.Color(a.Stderr)
		}
		if human(p); p.err != nil {
			return p.err
		}
		steps = p.steps
		if p.CSV() {
			if p.sheet.found {
				a.NotePage().Fields(p.sheet.fields...)
			} else if len(p.sheet.fields) == 0 {
				a.Note("the CSV is empty, because this result has no table")
			}
			b.Write(p.sheet.bytesFor(a.Stdout))
		}
	}
	_, err := a.Stdout.Write(b.Bytes())
	if a.Flags.Output == FormatTable {
		a.NoteInitAdvice(steps...)
	}
	return err
}

// Encode returns value as JSON or YAML, according to the output flag.
func (a *App) Encode(value any) ([]byte, error) {
	text, err := EncodeJSON(value)
	if err == nil && a.Flags.Output == FormatYAML {
		return ToYAML(text)
	}
	return text, err
}

// Fail writes err to standard error as a message and hint or, with -o json, as an object in the
// admin API's error format.
func (a *App) Fail(err error) {
	e, ok := errors.AsType[*fault.Error](err)
	if !ok {
		e = &fault.Error{Kind: fault.Of(err), Message: err.Error()}
	} else if e.Cause != nil {
		e = new(*e)
		e.Message = e.Error()
	}
	var report string
	if r, ok := errors.AsType[interface {
		error
		Report() string
	}](err); ok {
		report = "\n" + strings.TrimSuffix(r.Report(), "\n\n")
	}
	hint, namesInit := a.runnerHint(e)
	if namesInit {
		e = new(*e)
		e.Hint = hint
	}
	step := fault.StepOf(e)
	if _, ok := errors.AsType[*config.Error](err); ok { // its details are only locations
		step = fault.StepConfigure
	}
	if advice := a.initAdvice(step); advice != "" && !namesInit {
		e = new(*e)
		e.Hint = strings.TrimPrefix(e.Hint+"; "+advice, "; ")
	}
	if a.Flags.Output == FormatJSON {
		a.failJSON(e)
		return
	}
	p := &Page{W: a.Stderr, Color: a.Color(a.Stderr)}
	p.Line("%s %s", p.Paint(Red, "error:"), EscapeLines(e.Message))
	if output := e.Details[adminapi.DetailOutput]; output != "" {
		report += "\n" + output + "\n"
	}
	if len(report) > 1 {
		p.Line("\n%s", EscapeLines(report[1:]))
	}
	if e.Hint != "" {
		p.Line("%s %s", p.Paint(Bold, "hint:"), Escape(e.Hint))
	}
}

func (a *App) failJSON(e *fault.Error) {
	type body struct {
		Code      string            `json:"code"`
		Message   string            `json:"message"`
		Hint      string            `json:"hint,omitempty"`
		Retryable bool              `json:"retryable"`
		Details   map[string]string `json:"details,omitempty"`
		RequestID string            `json:"request_id,omitempty"`
	}
	text, err := EncodeJSON(struct {
		Error body `json:"error"`
	}{body{e.Kind.String(), e.Message, e.Hint, e.Kind.Retryable(), e.Details, e.Details["request_id"]}})
	if err != nil {
		return // strings and a bool always encode
	}
	_, _ = a.Stderr.Write(text)
}

// Note writes one line to standard error, such as progress, a warning or a next step. It escapes
// the arguments.
func (a *App) Note(format string, args ...any) {
	if a.MidLine { // stdout and stderr often go to the same place
		a.MidLine = false
		fmt.Fprintln(a.Stderr)
	}
	(&Page{W: a.Stderr}).Line(format, args...)
}

// Color reports whether output to w may use color.
func (a *App) Color(w io.Writer) bool {
	return !a.Flags.NoColor && a.Getenv("NO_COLOR") == "" && IsTerminal(w)
}

// IsTerminal reports whether stream, a reader or a writer, is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// TerminalWidth returns the width of the terminal in characters, or 0 if stream is not a terminal.
func TerminalWidth(stream any) int {
	f, ok := stream.(*os.File)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// A Page writes human-readable output. It escapes all values, because names and descriptions are
// untrusted and must not move the cursor, change colors or reverse the text direction.
type Page struct {
	W       io.Writer
	Color   bool
	Exact   bool              // output is not a terminal; write server text unchanged
	layout  *layout           // table layout; nil for the default
	Width   int               // terminal width in characters; 0 if unknown
	issuers map[string]string // issuer URLs by name; if nil, URLs are shown in full
	names   *nameCache        // nil shows only IDs
	sheet   *sheet            // if not nil, receives the tables
	steps   []fault.Step      // see MarkStep
	err     error             // why the requested layout cannot be produced
}

// Line writes one line. It escapes string, error and Stringer arguments, but not the results of
// paint.
func (p *Page) Line(format string, args ...any) {
	for i, arg := range args {
		args[i] = escapeArg(arg)
	}
	fmt.Fprintf(p.W, format+"\n", args...)
}

// Fields writes aligned "label: value" lines. A pair with an empty label continues the previous
// one.
func (p *Page) Fields(pairs ...[2]string) {
	if p.CSV() {
		p.sheet.addFields(pairs)
		return
	}
	w := tabwriter.NewWriter(p.W, 0, 0, 2, ' ', 0)
	for _, pair := range pairs {
		label := pair[0]
		if label != "" {
			label += ":"
		}
		fmt.Fprintf(w, "%s\t%s\n", Escape(label), Escape(pair[1]))
	}
	_ = w.Flush() // p.w is a buffer or terminal; a closed pipe fails the next write
}

// A Color is the parameter of an SGR escape sequence.
type Color string

// Text styles for Page.Paint.
const (
	Bold   Color = "1"
	Red    Color = "31"
	Green  Color = "32"
	Yellow Color = "33"
)

// escapedText is text that needs no further escaping.
type escapedText string

// Paint escapes s and, if the page uses color, applies c.
func (p *Page) Paint(c Color, s string) escapedText {
	if !p.Color {
		return escapedText(Escape(s))
	}
	return escapedText("\x1b[" + string(c) + "m" + Escape(s) + "\x1b[0m")
}

func escapeArg(arg any) any {
	switch v := arg.(type) {
	case escapedText:
		return string(v)
	case string:
		return Escape(v)
	case error:
		return Escape(v.Error())
	case fmt.Stringer:
		return Escape(v.String())
	case []string:
		return Map(v, Escape)
	}
	if v := reflect.ValueOf(arg); v.Kind() == reflect.String {
		return Escape(v.String())
	}
	return arg
}

// Escape replaces terminal control characters, and runes that hide or reorder text, with Go escape
// sequences.
func Escape(s string) string { return safetext.Escape(s) }

// Text writes server-provided text. In exact mode it is unchanged. Otherwise it is escaped and ends
// with a newline.
func (p *Page) Text(s string) {
	if p.Exact {
		_, _ = io.WriteString(p.W, s) // p.w is a buffer
		return
	}
	p.Line("%s", EscapeLines(strings.TrimSuffix(s, "\n")))
}

// EscapeLines is like escape for multi-line text. It accepts CRLF line endings.
func EscapeLines(s string) escapedText {
	return escapedText(safetext.EscapeExcept(strings.ReplaceAll(s, "\r\n", "\n"), "\n\t"))
}

// EncodeJSON returns value as indented JSON that is safe to print on a terminal. Unsafe runes can
// occur only in strings, where they are replaced with \u escapes.
func EncodeJSON(value any) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(value); err != nil {
		return nil, err
	}
	return EscapeJSON(b.Bytes()), nil
}

// EscapeJSON escapes the characters in JSON text that are unsafe on a terminal.
func EscapeJSON(text []byte) []byte { return safetext.JSON(text) }

// WithIssuerName replaces the issuer URL in text with the issuer's configured name, which is
// shorter and is what users type.
func (p *Page) WithIssuerName(text string) string {
	for _, name := range slices.Sorted(maps.Keys(p.issuers)) {
		url := p.issuers[name]
		if before, ok := strings.CutSuffix(text, "issuer:"+url); ok {
			return before + "issuer:" + name
		}
		if before, after, ok := strings.Cut(text, url+"#"); ok {
			return before + name + "#" + after
		}
	}
	return text
}

// Block prints multi-line text that ends in a newline.
func (p *Page) Block(text string) {
	p.Line("%s", EscapeLines(strings.TrimSuffix(text, "\n")))
}
