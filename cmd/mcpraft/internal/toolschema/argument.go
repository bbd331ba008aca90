package toolschema

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An Argument is a tool or prompt argument in command-line form: KEY=VALUE, KEY=@FILE, KEY:=JSON or
// KEY:=@FILE.
type Argument struct {
	Key  string
	Text string
	file string // source of text; "" for the command line
	json bool   // text is JSON regardless of the schema
}

// ReadArguments parses args. Errors for invalid arguments include hint.
func ReadArguments(a *cli.App, args []string, hint string) ([]Argument, error) {
	list := make([]Argument, 0, len(args))
	seen := make(map[string]bool)
	for _, arg := range args {
		key, value, ok := strings.Cut(arg, "=")
		one := Argument{Text: value}
		one.Key, one.json = strings.CutSuffix(key, ":")
		switch {
		case !ok || one.Key == "":
			return nil, fault.New(fault.Invalid, "invalid argument %q: must be NAME=VALUE", arg).WithHint("%s", hint)
		case seen[one.Key]:
			return nil, fault.New(fault.Invalid, "duplicate argument %s", one.Key).
				WithHint(`pass multiple values as a list: %s; %s`, shell.Quote(one.Key+`:=["a","b"]`), hint)
		}
		seen[one.Key] = true
		if err := readArgument(a, &one); err != nil {
			return nil, err
		}
		if one.json {
			text, err := strictJSON([]byte(one.Text))
			if err != nil {
				return nil, fault.New(fault.Invalid, "argument %s: := requires JSON, but %s is not valid JSON: %v", one.Key, shorten(one.Text), err).
					WithHint("to pass a string, use %s=VALUE; %s", one.Key, hint)
			}
			one.Text = string(text)
		}
		list = append(list, one)
	}
	return list, nil
}

// readArgument replaces a value of the form @FILE with the file's contents. A leading @@ stands for
// a literal @. A single @ is also literal if no such file exists and the value looks like a user
// name.
func readArgument(a *cli.App, one *Argument) error {
	path, named := strings.CutPrefix(one.Text, "@")
	if !named {
		return nil
	}
	if strings.HasPrefix(path, "@") {
		one.Text = path
		return nil
	}
	data, err := a.ReadInput(path)
	if errors.Is(err, fs.ErrNotExist) && !one.json && !strings.ContainsAny(path, "./") {
		a.Note("file %s not found; passing %s as the string %s", path, one.Key, one.Text)
		return nil
	}
	if err != nil {
		return fault.New(fault.Invalid, "argument %s: %v", one.Key, err).
			WithHint("@ reads the value from a file; to pass a string that starts with @, use @@: %s", shell.Quote(one.Key+"=@@"+path))
	}
	one.Text, one.file = string(data), path
	return nil
}

// ReadObject parses a flag value that holds all arguments as one object: inline JSON, @FILE, or -
// for standard input.
func ReadObject(a *cli.App, flag, given, hint string) (map[string]json.RawMessage, error) {
	text := []byte(given)
	path, named := strings.CutPrefix(given, "@")
	if named || given == "-" {
		var err error
		if text, err = a.ReadInput(path); err != nil {
			return nil, fault.New(fault.Invalid, "%s %s: %v", flag, given, err).WithHint("%s", hint)
		}
	}
	var all map[string]json.RawMessage
	object, err := strictJSON(text)
	if err == nil && (json.Unmarshal(object, &all) != nil || all == nil) {
		err = errors.New("found a different JSON type")
	}
	if err != nil {
		return nil, fault.New(fault.Invalid, "%s %s is not a JSON object: %v", flag, shorten(given), err).WithHint("%s", hint)
	}
	return all, nil
}

// strictJSON decodes data and checks that it is unambiguous JSON.
func strictJSON(data []byte) ([]byte, error) {
	text, err := savedfile.Text(data)
	if err != nil {
		return nil, err
	}
	return text, strictyaml.CheckJSON(text)
}

// As converts the argument to a JSON value according to schema s.
func (one Argument) As(s Schema) (json.RawMessage, error) {
	if one.json {
		return json.RawMessage(one.Text), nil
	}
	if one.file != "" {
		if encoding := cli.JSONString(s.Raw, "contentEncoding"); encoding == "base64" {
			return mcp.Quote(base64.StdEncoding.EncodeToString([]byte(one.Text))), nil
		}
		text, err := savedfile.Text([]byte(one.Text))
		if err != nil {
			return nil, fmt.Errorf(`%s is not a text file (%v); if the tool accepts base64, use %s="$(base64 -w0 %s)"`, one.file, err, one.Key, shell.Quote(one.file))
		}
		return s.value(string(text))
	}
	return s.value(one.Text)
}

// shorten truncates and quotes s for use in a message.
func shorten(s string) string {
	const limit = 60
	if runes := []rune(s); len(runes) > limit {
		s = string(runes[:limit-1]) + "…"
	}
	return fmt.Sprintf("%q", s)
}
