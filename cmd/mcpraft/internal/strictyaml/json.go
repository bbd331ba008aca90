package strictyaml

import (
	"encoding/json"
	"errors"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// CheckJSON returns an [*Error] unless data is a single unambiguous JSON value, without duplicate
// keys, invalid UTF-8 or unpaired surrogates.
func CheckJSON(data []byte) error {
	err := strictjson.Rules{Depth: maxDepth}.Valid(data)
	if e, ok := errors.AsType[*strictjson.Error](err); ok {
		return Position{e.Line, e.Column}.errorf("", "%s", e.Problem)
	}
	return err
}

// splitJSON returns the offset at which each JSON value in text ends, or nil if text has anything
// else. Several values must include an object or a list, because YAML reads 1 2 as one string.
func splitJSON(text string) (ends []int) {
	for decoder := json.NewDecoder(strings.NewReader(text)); ; {
		var value json.RawMessage
		switch err := decoder.Decode(&value); {
		case errors.Is(err, io.EOF) && (len(ends) == 1 || strings.ContainsAny(text, "{[")):
			return ends
		case err != nil:
			return nil
		}
		ends = append(ends, int(decoder.InputOffset()))
	}
}

// checkJSONValues applies CheckJSON to each value of text. Unless stream is set, it allows one value.
func checkJSONValues(text string, ends []int, stream bool) error {
	source := cursor{text: text, at: start}
	for i, end := range ends {
		if i > 0 && !stream {
			return source.at.errorf("give each document its own file", "the file has more than one document")
		}
		if err := CheckJSON([]byte(text[source.offset:end])); err != nil {
			if e, ok := errors.AsType[*Error](err); ok {
				e.Line += source.at.Line - 1
			}
			return err
		}
		source.advanceTo(end)
	}
	return nil
}

// readJSON parses the values that splitJSON has found into the equivalent YAML syntax trees.
func readJSON(text string, ends []int, stream bool) ([]*yaml.Node, error) {
	if err := checkJSONValues(text, ends, stream); err != nil {
		return nil, err
	}
	decoder, source := json.NewDecoder(strings.NewReader(text)), cursor{text: text, at: start}
	decoder.UseNumber()
	open := []*yaml.Node{{}}
	for {
		rest := strings.TrimLeft(text[decoder.InputOffset():], " \t\n,:")
		if rest == "" {
			return open[0].Content, nil
		}
		at := source.advanceTo(len(text) - len(rest))
		token, err := decoder.Token()
		if err != nil {
			return nil, at.errorf("", "invalid JSON: %v", err)
		}
		y, parent := &yaml.Node{Kind: yaml.ScalarNode, Line: at.Line, Column: at.Column}, open[len(open)-1]
		switch token {
		case json.Delim('}'), json.Delim(']'):
			open = open[:len(open)-1]
			continue
		case json.Delim('{'):
			y.Kind, open = yaml.MappingNode, append(open, y)
		case json.Delim('['):
			y.Kind, open = yaml.SequenceNode, append(open, y)
		default:
			y.Value = text[source.offset:decoder.InputOffset()]
			if s, ok := token.(string); ok {
				y.Value, y.Style = s, yaml.DoubleQuotedStyle
			}
		}
		parent.Content = append(parent.Content, y)
	}
}

// AppendJSON appends n as JSON, with aliases and merge keys resolved. A number or Boolean whose
// spelling is not valid JSON becomes a string with its original text.
func (n *Node) AppendJSON(dst []byte) []byte {
	switch {
	case n.Kind == Null:
		return append(dst, "null"...)
	case n.Kind == List:
		dst = append(dst, '[')
		for i, item := range n.Items {
			dst = item.AppendJSON(appendComma(dst, i))
		}
		return append(dst, ']')
	case n.Kind == Map:
		dst = append(dst, '{')
		for i, e := range n.merged() {
			dst = e.Value.AppendJSON(append(strictjson.AppendQuote(appendComma(dst, i), e.Key.Text), ':'))
		}
		return append(dst, '}')
	case n.Kind != String && json.Valid([]byte(n.Text)):
		return append(dst, n.Text...)
	default:
		return strictjson.AppendQuote(dst, n.Text)
	}
}

// LowerBooleans changes the Booleans below n to lowercase, so that AppendJSON does not quote True. It returns n.
func (n *Node) LowerBooleans() *Node {
	for value := range n.All() {
		if value.Kind == Bool {
			value.Text = strings.ToLower(value.Text)
		}
	}
	return n
}

func appendComma(dst []byte, index int) []byte {
	if index == 0 {
		return dst
	}
	return append(dst, ',')
}
