package openapi

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
)

func newBody(contentType string) *input {
	return &input{Argument: rest.Argument{In: rest.InBody, Name: "body", ContentType: concreteType(contentType)}}
}

func (in *input) setEncoding(name string, field rest.Field) {
	if field == (rest.Field{}) {
		return
	}
	if in.Encoding == nil {
		in.Encoding = map[string]rest.Field{}
	}
	in.Encoding[name] = field
}

// addBody adds the request body. A POST, PUT or PATCH is skipped if its body cannot be sent, even an
// optional body: descriptions often omit required, and an empty PUT can erase data.
func (c *conversion) addBody(parameters []node) error {
	body, err := c.swaggerBody(parameters)
	if declared := c.endpoint.get("requestBody"); declared.exists() {
		body, err = requestBody(declared)
	}
	if err != nil || body == nil {
		return err
	}
	switch err := c.checkBody(body); {
	case err == nil:
		c.inputs = append(c.inputs, body)
	case body.Required || slices.Contains([]string{"POST", "PUT", "PATCH"}, c.endpoint.method):
		return err
	default:
		c.warn("the optional body is omitted: %v", err)
	}
	return nil
}

// requestBody returns the most suitable form of a body, or nil if it has none.
func requestBody(declared node) (*input, error) {
	declared, err := declared.resolve()
	contentType := bestType(contentTypes(declared))
	if contentType == "" {
		return nil, err
	}
	media, err := declared.get("content").get(contentType).resolve()
	body := newBody(contentType)
	body.Required, body.schema, body.description = declared.get("required").isTrue(), media.get("schema"), declared.get("description").text()
	if isForm(contentType) {
		for name, encoding := range media.get("encoding").members() {
			body.setEncoding(name, encodingOf(encoding))
		}
	}
	return body, err
}

// encodingOf converts the encoding of a field. A style replaces the content type.
func encodingOf(encoding node) rest.Field {
	if !encoding.has("style") && !encoding.has("explode") {
		contentType := bestType(strings.Split(encoding.get("contentType").text(), ","))
		return rest.Field{ContentType: strings.TrimSpace(contentType)}
	}
	if field := styleOf(encoding, rest.InQuery); field != (rest.Field{}) {
		return field
	}
	return rest.Field{Style: rest.Form}
}

func (c *conversion) checkBody(body *input) error {
	merged, err := c.document.merge(body.schema)
	switch media, method := rest.MediaOf(body.ContentType), c.endpoint.method; {
	case method == "GET" || method == "HEAD":
		return fmt.Errorf("a %s request cannot have a body", method)
	case err != nil:
		return err
	case media == rest.Binary, media != rest.Text && merged.isFile():
		return fmt.Errorf("its body is a file (%s)", label(body.ContentType))
	case !isForm(body.ContentType):
		return nil
	case merged.types() != nil && !slices.Contains(merged.types(), "object"):
		return errors.New("its body is a form without named fields")
	case body.fields != nil:
		return c.omitFields(body, swaggerForm(body.fields))
	}
	return c.omitFields(body, merged.object())
}

// omitFields omits the fields of a form that are optional files, or that the credential supplies.
func (c *conversion) omitFields(body *input, form *object) error {
	files := 0
	for _, name := range slices.Sorted(maps.Keys(form.properties)) {
		field, _ := c.document.merge(form.properties[name]...) // writing the schema reports errors
		items, _ := c.document.merge(field.all("items")...)
		contentType := body.Encoding[name].ContentType
		switch {
		case c.keys.Has(rest.InQuery, name):
		case !field.isFile() && !items.isFile() && (contentType == "" || rest.MediaOf(contentType) != rest.Binary):
			continue
		case slices.Contains(form.required, name) || files+1 == len(form.properties):
			return fmt.Errorf("it requires a file in the field %q", label(name))
		default:
			files++
			c.warn("the optional file %q is omitted", label(name))
		}
		body.omitted = append(body.omitted, name)
		delete(body.Encoding, name)
	}
	return nil
}

func contentTypes(owner node) (names []string) {
	for name := range owner.get("content").members() {
		names = append(names, name)
	}
	return names
}

// bestType returns the media type that suits a model best, or "".
func bestType(names []string) string {
	if len(names) == 0 {
		return ""
	}
	if slices.Contains(names, "application/json") {
		return "application/json"
	}
	return slices.MaxFunc(names, func(a, b string) int { return int(rest.MediaOf(concreteType(a)) - rest.MediaOf(concreteType(b))) })
}

// concreteType replaces a range of media types with a type in it.
func concreteType(name string) string {
	switch name {
	case "*/*", "application/*", "application/*+json":
		return "application/json"
	case "text/*":
		return "text/plain"
	}
	return name
}

func isForm(contentType string) bool {
	media := rest.MediaOf(contentType)
	return media == rest.URLEncoded || media == rest.Multipart
}
