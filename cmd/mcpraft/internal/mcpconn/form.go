package mcpconn

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/toolschema"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var errUnsupportedRequest = errors.New("cannot handle the request: the mcpraft CLI supports only elicitation")

// promptForm prompts the user for each field of an elicitation form, in order. An empty line
// selects the default or skips the field, and EOF cancels the form.
func promptForm(a *cli.App, input *bufio.Reader, method string, params []byte) ([]byte, error) {
	if method != mcp.ElicitationCreate {
		return nil, errUnsupportedRequest
	}
	a.Note("the server requests input: %s", cli.EscapeLines(strings.ReplaceAll(cli.JSONString(params, "message"), "\n", "\n    ")))
	content := make(map[string]json.RawMessage)
	for _, p := range toolschema.New(mcp.Field(params, "requestedSchema")).Properties() {
		value, err := promptField(a, input, p)
		if err != nil {
			return []byte(`{"action":"cancel"}`), nil //nolint:nilerr // the person gave up
		}
		if value != nil {
			content[p.Name] = value
		}
	}
	return json.Marshal(map[string]any{"action": "accept", "content": content})
}

// promptField prompts until the input is valid. It returns nil if the user skips the field.
func promptField(a *cli.App, input *bufio.Reader, p toolschema.Property) (json.RawMessage, error) {
	label := cli.FirstNonEmpty(cli.JSONString(p.Raw, "title"), p.Name)
	if said := cli.JSONString(p.Raw, "description"); said != "" {
		label += ", " + said
	}
	if options := p.Options(); len(options) > 0 {
		label += " (" + strings.Join(cli.Map(options, func(o toolschema.Option) string { return o.Title }), ", ") + ")"
	}
	standard := p.Field("default")
	switch {
	case standard != nil:
		label += " [" + cli.PlainText(standard) + "]"
	case p.Required:
		label += " (required)"
	}
	for {
		fmt.Fprintf(a.Stderr, "  %s: ", cli.Escape(label))
		line, err := input.ReadString('\n')
		if err != nil {
			return nil, err
		}
		line = strings.TrimSpace(line)
		switch {
		case line == "" && (standard != nil || !p.Required):
			return standard, nil
		case line == "":
			a.Note("  a value is required; press Ctrl-D to cancel the form")
			continue
		}
		value, err := p.Answer(line)
		if err == nil {
			return value, nil
		}
		a.Note("  %s", err)
	}
}
