package mcpconn

import (
	"bufio"
	"bytes"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const form = `{"message":"Who are you?\u001b[2J","requestedSchema":{"type":"object","required":["age","name"],"properties":{
	"name":{"type":"string","title":"Your name"},"age":{"type":"integer","description":"in years"},
	"colour":{"type":"string","enum":["red","blue"]},"member":{"type":"boolean"}}}}`

func TestAPersonAnswersAFormLineByLine(t *testing.T) {
	for _, c := range []struct{ typed, want string }{
		{"\nAda L\nold\n3.5\n36\n\nyes\n", `{"action":"accept","content":{"age":36,"member":true,"name":"Ada L"}}`},
		{"Ada\n36\nBlue\n\n", `{"action":"accept","content":{"age":36,"colour":"blue","name":"Ada"}}`},
		{"Ada\n36\n", `{"action":"cancel"}`}, // the end of the input
	} {
		var screen bytes.Buffer
		a := &cli.App{Stderr: &screen}
		answer, err := promptForm(a, bufio.NewReader(strings.NewReader(c.typed)), mcp.ElicitationCreate, []byte(form))
		if err != nil || string(answer) != c.want {
			t.Errorf("%q answers %s, %v, want %s", c.typed, answer, err, c.want)
		}
		for _, line := range []string{`the server requests input: Who are you?\x1b[2J`, "Your name (required): ", "age, in years (required): ", "colour (red, blue): "} {
			if !strings.Contains(screen.String(), line) {
				t.Errorf("%q: the person does not read %q in %q", c.typed, line, &screen)
			}
		}
	}
}

func TestAnswersAreCheckedBeforeTheServerHasThem(t *testing.T) {
	for _, c := range []struct{ schema, typed, said, want string }{
		{`{"type":"string","format":"date"}`, "Ada\n2026-12-21\n", `"Ada" is not a date`, `"2026-12-21"`},
		{`{"type":"string","format":"email"}`, "Ada\nada@example.com\n", "not an email address", `"ada@example.com"`},
		{`{"type":"string","format":"uri"}`, "example\nhttps://example.com\n", "not a URI", `"https://example.com"`},
		{`{"type":"string","format":"date-time"}`, "2026-12-21 10:00:00\n2026-12-21 10:00Z\n", "has no time zone", `"2026-12-21T10:00:00Z"`},
		{`{"type":"integer","minimum":1,"maximum":9}`, "0\n10\n4.5\n4\n", "at least 1", `4`},
		{`{"type":"string","minLength":2,"maxLength":3}`, "a\nabcd\nabc\n", "too short: must have at least 2", `"abc"`},
		{`{"type":"integer","default":7}`, "\n", "[7]", `7`},
		{`{"type":"string","enum":["r","g"],"enumNames":["Red","Green"]}`, "blue\nred\n", `"blue" is not one of Red, Green`, `"r"`},
		{`{"type":"string","oneOf":[{"const":"r","title":"Red"},{"const":"g","title":"Green"}]}`, "Green\n", "(Red, Green)", `"g"`},
		{`{"type":"array","minItems":2,"items":{"type":"string","enum":["a","b","c"]}}`, "a\na, c\n", "at least 2", `["a","c"]`},
		{`{"type":"boolean"}`, "maybe\nYes\n", "not of type boolean", `true`},
	} {
		var screen bytes.Buffer
		form := `{"message":"?","requestedSchema":{"type":"object","required":["x"],"properties":{"x":` + c.schema + `}}}`
		answer, err := promptForm(&cli.App{Stderr: &screen}, bufio.NewReader(strings.NewReader(c.typed)), mcp.ElicitationCreate, []byte(form))
		if want := `{"action":"accept","content":{"x":` + c.want + `}}`; err != nil || string(answer) != want || !strings.Contains(screen.String(), c.said) {
			t.Errorf("%s: %s answers %s, %v; the person reads %q", c.schema, c.typed, answer, err, &screen)
		}
	}
}

func TestOnlyFormsAreAskedOfAPerson(t *testing.T) {
	a := &cli.App{Stderr: new(bytes.Buffer)}
	if answer, err := promptForm(a, bufio.NewReader(strings.NewReader("yes\n")), mcp.SamplingCreate, []byte(`{}`)); err == nil {
		t.Errorf("a model's work was answered by %s", answer)
	}
}
