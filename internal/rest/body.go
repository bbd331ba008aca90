package rest

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

func (b *builder) addBody(in *input, value []byte) error {
	if err := in.shape.checkType(value); err != nil {
		return err
	}
	b.Header.Set("Content-Type", in.ContentType)
	switch MediaOf(in.ContentType) {
	case JSON:
		for m := range strictjson.Members(value) {
			if text(m.Name) == "_method" {
				return errors.New(`the key "_method" would override the method`)
			}
			if name := text(m.Name); !b.tool.isFixed(name) && b.tool.contradictsConstant(name, m.Value, in.shape.declares(name)) {
				return fmt.Errorf("the key %.80q would overwrite a constant parameter", name)
			}
		}
		b.Body = value
	case URLEncoded:
		pairs, _, err := b.formFields(in, value, escape)
		b.Body = appendPairs(nil, pairs)
		return err
	case Multipart:
		return b.addMultipart(in, value)
	default:
		if value[0] != '"' {
			return errors.New("must be of type string")
		}
		b.Body = strictjson.AppendText(nil, value)
	}
	return nil
}

// formFields returns the fields of a form, and the content type of each field.
func (b *builder) formFields(in *input, form []byte, escape func(string) string) (pairs []pair, types []string, err error) {
	if form[0] != '{' {
		return nil, nil, errors.New("must be of type object")
	}
	if err := in.shape.check(form); err != nil {
		return nil, nil, err
	}
	s := serializer{escape: escape}
	owners := map[string]string{}
	for m := range strictjson.Members(form) {
		name, start := text(m.Name), len(s.pairs)
		if err := s.addField(name, in.Encoding[name], m.Value); err != nil {
			return nil, nil, fmt.Errorf("field %.80q: %w", name, err)
		}
		for _, p := range s.pairs[start:] {
			if owner, ok := owners[foldKey(p.key)]; ok && owner != name || in.shadowsField(name, p.key) {
				return nil, nil, fmt.Errorf("the key %.80q would overwrite another field", p.key)
			}
			if err := b.claimKey(in, p.key); err != nil {
				return nil, nil, err
			}
			owners[foldKey(p.key)] = name
			types = append(types, s.ContentType)
		}
	}
	if b.tool.fixed != nil && len(s.pairs) > maxFieldsWithFixed {
		return nil, nil, errTooManyFields
	}
	return s.pairs, types, nil
}

// shadowsField reports whether a key that comes from one field of a form would set another field.
func (in *input) shadowsField(field, key string) bool {
	if in.shape == nil || key == field && in.shape.declares(field) {
		return false
	}
	for other := range in.shape.properties {
		if other != field && overlaps(other, key) {
			return true
		}
	}
	return false
}

// addField serializes one field of a form. Without an encoding, OpenAPI sends an object as JSON, and
// repeats the field for each element of an array.
func (s *serializer) addField(name string, encoding Field, value []byte) error {
	if s.Field = encoding; encoding.File {
		s.Field = Field{}
		if value[0] == '{' {
			return errors.New("must be of type string")
		}
	}
	switch {
	case isNull(value) && MediaOf(s.ContentType) != JSON:
		return nil
	case encoding != Field{}:
	case value[0] == '{':
		s.ContentType = "application/json"
	case value[0] == '[' && isContainer(value[1:]):
		s.ContentType = "application/json"
		for element := range strictjson.Elements(value) {
			if err := s.addPairs(name, element); err != nil {
				return err
			}
		}
		return nil
	}
	return s.addPairs(name, value)
}

// contradictsConstant reports whether a field gives another value to a constant in the path or the query.
// Some frameworks merge those with a JSON body, and prefer the body. A declared field is distinct from
// the path, but a filter in the query often names the field that a body would change.
func (t *Tool) contradictsConstant(key string, value []byte, declared bool) bool {
	return slices.ContainsFunc(t.inputs, func(in *input) bool {
		return in.Value != nil && (in.In == InPath && !declared || in.In == InQuery) && overlaps(in.Name, key) && !isConstant(value, text(in.Value))
	})
}
