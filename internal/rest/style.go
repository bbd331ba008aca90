package rest

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// maxFields and maxKey bound a query or form, in which nested values repeat their parents' keys.
const (
	maxFields = 2000
	maxKey    = 256
)

// maxFieldsWithFixed bounds a query or form that has a constant or a credential. Express and PHP ignore all
// fields after the first 1,000. The difference is for the base URL and the credential.
const maxFieldsWithFixed = 900

var errTooManyFields = fmt.Errorf("a query or form with a constant or a key must have at most %d fields, because servers ignore the rest; use several calls", maxFieldsWithFixed)

var (
	delimiters = map[string]string{SpaceDelimited: " ", PipeDelimited: "|", TabDelimited: "\t"}

	errNested = errors.New("must contain only strings, numbers and booleans")
)

// A serializer writes JSON values in one of OpenAPI's styles.
type serializer struct {
	Field
	escape func(string) string
	pairs  []pair // the output of addPairs
}

// A pair is a field of a query or form. Only its value is escaped.
type pair struct{ key, value string }

func verbatim(s string) string { return s }

func (s *serializer) explodes() bool {
	if s.Explode != nil {
		return *s.Explode
	}
	return cmp.Or(s.Style, Form) == Form
}

// delimiter returns the separator of a value that is not exploded.
func (s *serializer) delimiter() string { return cmp.Or(s.escape(delimiters[s.Style]), ",") }

// single serializes a value for a path or a header.
func (s *serializer) single(name string, value []byte) (string, error) {
	prefix, separator, assign := "", s.delimiter(), s.delimiter()
	switch {
	case s.Style == Label:
		prefix = "."
	case s.Style == Matrix && s.explodes() && value[0] == '{':
		prefix = ";"
	case s.Style == Matrix:
		prefix = ";" + escape(name) + "="
	}
	if s.explodes() {
		separator, assign = cmp.Or(prefix, separator), "="
	}
	joined, err := s.join(value, separator, assign)
	return prefix + joined, err
}

// join serializes a scalar, or the contents of a flat array or object.
func (s *serializer) join(value []byte, separator, assign string) (string, error) {
	if MediaOf(s.ContentType) == JSON {
		return s.escape(string(value)), nil
	}
	if !isContainer(value) {
		return s.escape(text(value)), nil
	}
	var parts []string
	for element := range strictjson.Elements(value) {
		part, err := s.element(element, separator)
		if err != nil {
			return "", err
		}
		parts = append(parts, part)
	}
	for m := range strictjson.Members(value) {
		key, keyErr := s.element(m.Name, separator, assign)
		part, err := s.element(m.Value, separator)
		if err = cmp.Or(keyErr, err); err != nil {
			return "", err
		}
		parts = append(parts, key+assign+part)
	}
	return strings.Join(parts, separator), nil
}

// element serializes one element of a list. It rejects an element that would arrive as two.
func (s *serializer) element(value []byte, separators ...string) (string, error) {
	if isContainer(value) || isNull(value) {
		return "", errNested
	}
	escaped := s.escape(text(value))
	for _, separator := range separators {
		if strings.Contains(escaped, separator) {
			return "", fmt.Errorf("an element must not contain the delimiter %q", cmp.Or(delimiters[s.Style], separator))
		}
	}
	return escaped, nil
}

// addPairs serializes a value for a query or a form.
func (s *serializer) addPairs(name string, value []byte) error {
	structured := isContainer(value) && MediaOf(s.ContentType) != JSON
	if structured && s.Style == DeepObject {
		return s.addNested(name, value)
	}
	if !structured || !s.explodes() {
		joined, err := s.join(value, s.delimiter(), s.delimiter())
		return cmp.Or(err, s.addPair(name, joined))
	}
	for element := range strictjson.Elements(value) {
		part, err := s.element(element)
		if err = cmp.Or(err, s.addPair(name, part)); err != nil {
			return err
		}
	}
	for m := range strictjson.Members(value) {
		if m.Value[0] == '{' || isNull(m.Value) {
			return errNested
		}
		if err := s.addPairs(text(m.Name), m.Value); err != nil {
			return err
		}
	}
	return nil
}

// addNested writes the deepObject style. OpenAPI defines only one level. Deeper levels use the
// common bracket notation: a[b][]=1, and a[0][b]=1 for elements that are not scalars.
func (s *serializer) addNested(key string, value []byte) error {
	if isNull(value) {
		return errors.New("must not contain null")
	}
	if !isContainer(value) || len(key) > maxKey {
		return s.addPair(key, s.escape(text(value)))
	}
	i := 0
	for element := range strictjson.Elements(value) {
		index := ""
		if isContainer(element) {
			index = strconv.Itoa(i)
		}
		if err := s.addNested(key+"["+index+"]", element); err != nil {
			return err
		}
		i++
	}
	for m := range strictjson.Members(value) {
		name := text(m.Name)
		if name == "" || strings.ContainsAny(name, "[]") {
			return fmt.Errorf("the key %.80q must not be empty or contain brackets", name)
		}
		if err := s.addNested(key+"["+name+"]", m.Value); err != nil {
			return err
		}
	}
	return nil
}

func (s *serializer) addPair(key, value string) error {
	if key == "" || len(key) > maxKey || hasControl(key) {
		return fmt.Errorf("the key %.80q must have 1 to %d bytes and no control characters", key, maxKey)
	}
	if len(s.pairs) == maxFields {
		return fmt.Errorf("must have at most %d fields", maxFields)
	}
	s.pairs = append(s.pairs, pair{key, value})
	return nil
}

func appendPairs(query []byte, pairs []pair) []byte {
	for _, p := range pairs {
		if len(query) > 0 {
			query = append(query, '&')
		}
		query = append(query, escape(p.key)+"="+p.value...)
	}
	return query
}
