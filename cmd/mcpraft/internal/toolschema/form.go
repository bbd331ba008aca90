package toolschema

import (
	"encoding/json"
	"fmt"
	"net/mail"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// An Option is one of the values that a form field allows.
type Option struct {
	value []byte
	Title string
}

// Options returns the allowed values of s, or of its items, with the server's titles.
func (s Schema) Options() (list []Option) {
	var titles []string
	_ = mcp.Unmarshal(s.Field("enumNames"), &titles) // optional
	for i, value := range s.choices() {
		o := Option{value, cli.PlainText(value)}
		if i < len(titles) {
			o.Title = titles[i]
		}
		list = append(list, o)
	}
	for _, other := range s.any() {
		if value := other.Field("const"); value != nil {
			list = append(list, Option{value, cli.FirstNonEmpty(cli.JSONString(other.Raw, "title"), cli.PlainText(value))})
		}
	}
	if items := s.Field("items"); list == nil && items != nil {
		return s.part(items).Options()
	}
	return list
}

// Answer converts and validates the user's input for p.
func (p Property) Answer(typed string) (json.RawMessage, error) {
	options := p.Options()
	if p.Field("items") == nil {
		if len(options) > 0 {
			return chosen(options, typed)
		}
		value, err := p.value(typed)
		if err != nil {
			return nil, err
		}
		return p.checked(value)
	}
	list := [][]byte{}
	for one := range strings.SplitSeq(typed, ",") {
		value, err := chosen(options, strings.TrimSpace(one))
		if err != nil {
			return nil, err
		}
		list = append(list, value)
	}
	if least, ok := p.number("minItems"); ok && len(list) < int(least) {
		return nil, fmt.Errorf("choose at least %.0f, separated by commas", least)
	}
	if most, ok := p.number("maxItems"); ok && len(list) > int(most) {
		return nil, fmt.Errorf("choose at most %.0f", most)
	}
	return json.Marshal(cli.Map(list, func(v []byte) json.RawMessage { return v }))
}

func chosen(options []Option, typed string) (json.RawMessage, error) {
	for _, o := range options {
		if strings.EqualFold(o.Title, typed) || strings.EqualFold(cli.PlainText(o.value), typed) {
			return o.value, nil
		}
	}
	return nil, fmt.Errorf("%q is not one of %s", typed, strings.Join(cli.Map(options, func(o Option) string { return o.Title }), ", "))
}

// checked validates value against the bounds and format of p.
func (p Property) checked(value json.RawMessage) (json.RawMessage, error) {
	said, isText := mcp.Text(value)
	if !isText {
		f, _ := strconv.ParseFloat(string(value), 64) // non-numeric values have no bounds
		if least, ok := p.number("minimum"); ok && f < least {
			return nil, fmt.Errorf("%s is too small: must be at least %v", value, least)
		}
		if most, ok := p.number("maximum"); ok && f > most {
			return nil, fmt.Errorf("%s is too large: must be at most %v", value, most)
		}
		return value, nil
	}
	length := utf8.RuneCountInString(said)
	if least, ok := p.number("minLength"); ok && length < int(least) {
		return nil, fmt.Errorf("too short: must have at least %.0f characters, not %d", least, length)
	}
	if most, ok := p.number("maxLength"); ok && length > int(most) {
		return nil, fmt.Errorf("too long: must have at most %.0f characters, not %d", most, length)
	}
	switch cli.JSONString(p.Raw, "format") {
	case "date":
		if _, err := time.Parse(time.DateOnly, said); err != nil {
			return nil, fmt.Errorf("%q is not a date: use the format 2026-01-31", said)
		}
	case "date-time":
		at, err := notation.ParseTime(said, time.Now())
		if err != nil {
			return nil, err
		}
		return mcp.Quote(at.Format(time.RFC3339Nano)), nil
	case "email":
		if one, err := mail.ParseAddress(said); err != nil || one.Address != said {
			return nil, fmt.Errorf("%q is not an email address: use the format ada@example.com", said)
		}
	case "uri":
		if u, err := url.Parse(said); err != nil || u.Scheme == "" || u.Host == "" && u.Opaque == "" && u.Path == "" {
			return nil, fmt.Errorf("%q is not a URI: use the format https://example.com/page", said)
		}
	}
	return value, nil
}
