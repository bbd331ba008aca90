package openapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// This file reads the parts in which Swagger 2.0 differs from OpenAPI 3.

const inFormData = "formData"

func swaggerServer(root node) string {
	host, schemes := root.get("host").text(), root.get("schemes").texts()
	path := "/" + strings.Trim(root.get("basePath").text(), "/")
	switch {
	case host == "":
		return path
	case strings.Contains(host, "://"):
		return host + path
	case slices.Contains(schemes, "https"):
		return "https://" + host + path
	case slices.Contains(schemes, "http"):
		return "http://" + host + path
	}
	return "//" + host + path
}

func swaggerFlow(scheme node) string {
	flow := scheme.get("flow").text()
	return cmp.Or(map[string]string{"accessCode": AuthorizationCode, "application": ClientCredentials}[flow], flow)
}

// swaggerStyle converts the collectionFormat of a parameter.
func swaggerStyle(parameter node) (rest.Field, error) {
	in, format := parameter.get("in").text(), cmp.Or(parameter.get("collectionFormat").text(), "csv")
	if parameter.get("type").text() != "array" {
		return rest.Field{}, nil
	}
	style, delimited := map[string]string{"ssv": rest.SpaceDelimited, "tsv": rest.TabDelimited, "pipes": rest.PipeDelimited}[format]
	switch {
	case delimited:
		return rest.Field{Style: style}, nil
	case format == "csv" && (in == rest.InQuery || in == inFormData):
		return rest.Field{Explode: new(false)}, nil
	case format == "csv", format == "multi":
		return rest.Field{}, nil
	}
	return rest.Field{}, fmt.Errorf("the collectionFormat %q is unknown", label(format))
}

// swaggerTypes returns the media types of consumes or produces.
func (c *conversion) swaggerTypes(key string) []string {
	return cmp.Or(c.endpoint.get(key), c.document.root.get(key)).texts()
}

// swaggerBody returns the body that the body or formData parameters describe, or nil.
func (c *conversion) swaggerBody(parameters []node) (*input, error) {
	consumes := c.swaggerTypes("consumes")
	form := newBody("application/x-www-form-urlencoded")
	for _, p := range parameters {
		switch p.get("in").text() {
		case rest.InBody:
			body := newBody(c.document.patchType(cmp.Or(bestType(consumes), "application/json"), consumes, p.get("schema")))
			body.Required, body.schema, body.description = p.get("required").isTrue(), p.get("schema"), p.get("description").text()
			return body, nil
		case inFormData:
			style, err := swaggerStyle(p)
			if err != nil {
				return nil, err
			}
			form.setEncoding(p.get("name").text(), style)
			form.Required = form.Required || p.get("required").isTrue()
			form.fields = append(form.fields, p)
		}
	}
	if form.fields == nil {
		return nil, nil //nolint:nilnil // no body
	}
	forms := slices.DeleteFunc(consumes, func(name string) bool { return !isForm(name) })
	form.ContentType = cmp.Or(bestType(forms), form.ContentType)
	if slices.ContainsFunc(form.fields, func(p node) bool { return p.get("type").text() == "file" }) && (len(forms) != 1 || rest.MediaOf(forms[0]) == rest.Multipart) {
		form.ContentType = "multipart/form-data"
	}
	return form, nil
}

// swaggerForm returns the object whose properties are formData parameters.
func swaggerForm(fields []node) *object {
	o := &object{properties: map[string][]node{}}
	for _, field := range fields {
		name := field.get("name").text()
		o.properties[name] = []node{field}
		if field.get("required").isTrue() {
			o.required = append(o.required, name)
		}
	}
	return o
}
