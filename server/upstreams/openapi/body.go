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
	return &input{In: rest.InBody, Name: "body", ContentType: concreteType(contentType)}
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
		if body, err = c.requestBody(declared); body == nil && err == nil {
			c.drop(rest.InBody, "body", "it has no content type")
		}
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
		c.drop(rest.InBody, body.Name, err.Error())
	}
	return nil
}

// requestBody returns the most suitable form of a body, or nil if it has none.
func (c *conversion) requestBody(declared node) (*input, error) {
	declared, err := declared.resolve()
	contentType := bestType(contentTypes(declared))
	contentType = c.document.patchType(contentType, contentTypes(declared), declared.get("content").get(contentType).resolved().get("schema"))
	if contentType == "" {
		return nil, err
	}
	contentType = c.uploadType(contentType, declared.get("content"))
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

// uploadType replaces the best type with multipart if only that can send a file that the body needs.
func (c *conversion) uploadType(best string, content node) string {
	const multipart = "multipart/form-data"
	form := c.document.unwrap(content.get(multipart).resolved().get("schema")).object()
	for _, name := range slices.Sorted(maps.Keys(form.properties)) {
		field := c.document.unwrap(form.properties[name]...)
		switch {
		case best == multipart || !field.isFile() && !c.document.unwrap(field.all("items")...).isFile():
		case slices.Contains(form.required, name) || rest.MediaOf(best) != rest.JSON:
			return multipart
		default:
			c.warn("its body is sent as JSON, which cannot upload the optional file %q", label(name))
		}
	}
	return best
}

// patchType replaces JSON Patch, which is a list, with merge patch if the schema is an object. Kubernetes
// declares one schema for both.
func (d *Document) patchType(best string, offered []string, schema node) string {
	const mergePatch = "application/merge-patch+json"
	if best == "application/json-patch+json" && slices.Contains(offered, mergePatch) && !slices.Contains(d.unwrap(schema).types(), "array") {
		return mergePatch
	}
	return best
}

// encodingOf converts the encoding of a field. A style replaces the content type.
func encodingOf(encoding node) rest.Field {
	if !encoding.has("style") && !encoding.has("explode") {
		declared := encoding.get("contentType").text()
		contentType := strings.TrimSpace(bestType(strings.Split(declared, ",")))
		if strings.ContainsAny(declared, ",*") && rest.MediaOf(contentType) == rest.Binary {
			contentType = rest.OctetStream // a file whose content decides
		}
		return rest.Field{ContentType: contentType}
	}
	if field := styleOf(encoding, rest.InQuery); field != (rest.Field{}) {
		return field
	}
	return rest.Field{Style: rest.Form}
}

func (c *conversion) checkBody(body *input) error {
	_, err := c.document.merge(body.schema)
	merged := c.document.unwrap(body.schema)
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
		return c.readForm(body, swaggerForm(body.fields))
	}
	return c.readForm(body, merged.object())
}

// readForm marks the files of a form. It omits the fields that the credential supplies, and optional files
// that cannot be sent.
func (c *conversion) readForm(body *input, form *object) error {
	canUpload, files := rest.MediaOf(body.ContentType) == rest.Multipart, 0
	for _, name := range slices.Sorted(maps.Keys(form.properties)) {
		field := c.document.unwrap(form.properties[name]...)
		isList := c.document.unwrap(field.all("items")...).isFile()
		contentType := body.Encoding[name].ContentType
		switch {
		case c.Reserved.Has(rest.InQuery, name):
			c.record(inFormData, name, Fixed)
		case c.keys.Has(rest.InQuery, name):
			c.drop(inFormData, name, "it is a key, which only a credential can supply")
		case !field.isFile() && !isList && (contentType == "" || rest.MediaOf(contentType) != rest.Binary):
			continue
		case canUpload:
			body.addFile(name, slices.Contains(field.types(), "array"), form)
			continue
		case slices.Contains(form.required, name) || files+1 == len(form.properties):
			return fmt.Errorf("it requires a file in the field %q", label(name))
		default:
			files++
			c.drop(inFormData, name, "it is a file")
		}
		body.omitted = append(body.omitted, name)
		delete(body.Encoding, name)
	}
	return nil
}

// addFile marks a field of form as a file. A single file gets a field for its name.
func (in *input) addFile(name string, isList bool, form *object) {
	field := rest.Field{File: true, ContentType: in.Encoding[name].ContentType}
	if strings.Contains(field.ContentType, "*") {
		field.ContentType = ""
	}
	if filename := name + "_filename"; !isList && rest.IsName(filename) && form.properties[filename] == nil {
		field.Filename = filename
	}
	if in.setEncoding(name, field); in.files == nil {
		in.files = map[string]bool{}
	}
	in.files[name] = isList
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
