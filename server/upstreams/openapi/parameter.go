package openapi

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
)

const maxParameters = 1000 // per operation

// gatewayHeaders are set by the gateway, even if a description declares them as parameters.
var gatewayHeaders = rest.Reserved{Headers: []string{"Accept", "Accept-Encoding", "Authorization", "Content-Length", "Content-Type", "Host", "User-Agent"}}

// An input is an argument before it has a name and a JSON Schema.
type input struct {
	rest.Argument
	description string
	schema      node
	fields      []node          // Swagger's formData parameters, instead of schema
	omitted     []string        // fields of a form that cannot be sent
	files       map[string]bool // fields of a form that are files; true for a list
}

func (in *input) isText() bool {
	return in.In == rest.InBody && rest.MediaOf(in.ContentType) == rest.Text
}

// parameters returns the parameters of the operation, and those of its path that it does not replace.
func (e *endpoint) parameters() (list []node, _ error) {
	seen := map[[2]string]bool{}
	for _, owner := range []node{e.node, e.item} {
		declared, err := owner.get("parameters").resolve()
		if err != nil || declared.isMap() || declared.text() != "" {
			return nil, cmp.Or(err, errors.New("its parameters are not a list"))
		}
		for element := range declared.elements() {
			p, err := element.resolve()
			if err != nil {
				return nil, err
			}
			in, name := p.get("in").text(), p.get("name").text()
			if in == "" {
				return nil, fmt.Errorf("the parameter %q has no location", label(name))
			}
			if in == rest.InHeader {
				name = strings.ToLower(name)
			}
			if key := [2]string{in, name}; !seen[key] {
				seen[key] = true
				list = append(list, p)
			}
		}
	}
	if len(list) > maxParameters {
		return nil, fmt.Errorf("it has more than %d parameters", maxParameters)
	}
	return list, nil
}

func (c *conversion) addParameters(parameters []node, path *template) error {
	undeclared := sortedSet(rest.Variables(path.path))
	for _, p := range parameters {
		in := &input{description: p.get("description").text()}
		in.In, in.Name, in.Required = p.get("in").text(), p.get("name").text(), p.get("required").isTrue()
		if key, ok := path.variables[in.Name]; ok && in.In == rest.InPath {
			c.record(in.In, in.Name, Sent)
			in.In, in.Name = rest.InQuery, key
		}
		in.Required = in.Required && !c.repeatsCredential(in.In, in.Name)
		if c.isSupplied(in, path) || in.In == rest.InPath && !slices.Contains(undeclared, in.Name) {
			continue
		}
		if in.In == rest.InPath {
			undeclared = slices.DeleteFunc(undeclared, func(name string) bool { return name == in.Name })
		}
		switch err := c.readParameter(in, p); {
		case err == nil:
			if c.inputs = append(c.inputs, in); p.get("in").text() == "querystring" {
				c.record("querystring", in.Name, Sent)
			}
		case in.Required || in.In == rest.InPath:
			return fmt.Errorf("it requires the parameter %q: %w", label(in.Name), err)
		default:
			c.drop(p.get("in").text(), in.Name, err.Error())
		}
	}
	for _, name := range undeclared {
		c.inputs = append(c.inputs, &input{In: rest.InPath, Name: name})
	}
	return nil
}

// isSupplied reports whether the gateway, the path or the body provides a parameter.
func (c *conversion) isSupplied(in *input, path *template) bool {
	_, constant := c.Set[in.Name]
	isKey := c.keys.Has(in.In, in.Name) || in.In == rest.InHeader && strings.EqualFold(in.Name, "Authorization")
	switch {
	case in.In == rest.InBody || in.In == inFormData:
	case constant && !c.Reserved.Has(in.In, in.Name):
		return false
	case isKey && !c.Reserved.Has(in.In, in.Name):
		c.drop(in.In, in.Name, "it is a key, which only a credential can supply")
	case isKey || gatewayHeaders.Has(in.In, in.Name) || path.fixed.Has(in.In, in.Name):
		c.record(in.In, in.Name, Fixed)
	default:
		return false
	}
	return true
}

// repeatsCredential reports whether a parameter or form field is another way to send the upstream's
// credential. A model has no such token, so the input must be optional.
func (c *conversion) repeatsCredential(in, name string) bool {
	return c.Authorized && in != rest.InPath && (strings.EqualFold(name, "token") || rest.MatchName(name, "access_token") == rest.FullMatch)
}

// readParameter completes in, or returns the reason why it cannot be sent.
func (c *conversion) readParameter(in *input, p node) (err error) {
	style := styleOf(p, in.In)
	in.schema = p.get("schema")
	switch contentType := bestType(contentTypes(p)); {
	case in.In == "cookie":
		return errors.New("cookies are not supported")
	case in.In == "querystring":
		media := p.get("content").get(contentType).resolved()
		if rest.MediaOf(contentType) != rest.URLEncoded || media.has("encoding") {
			return errors.New("a querystring must be a form with the default encoding")
		}
		in.In, in.schema = rest.InQuery, media.get("schema")
	case contentType != "":
		in.schema = p.get("content").get(contentType).resolved().get("schema")
		if rest.MediaOf(contentType) == rest.JSON {
			in.ContentType = "application/json"
		}
	case !in.schema.exists():
		in.schema = p
		style, err = swaggerStyle(p)
	}
	merged, schemaErr := c.document.merge(in.schema)
	if !merged.isScalar() || style.Style == rest.Label || style.Style == rest.Matrix {
		in.Style, in.Explode = style.Style, style.Explode
	}
	return cmp.Or(err, schemaErr, in.Check())
}

// styleOf returns the style of a parameter or an encoding, without the defaults of its location.
func styleOf(n node, in string) (f rest.Field) {
	standard := rest.Simple
	if in == rest.InQuery {
		standard = rest.Form
	}
	style := cmp.Or(n.get("style").text(), standard)
	if style == rest.Simple && in == rest.InQuery { // a common error for a list with commas
		return rest.Field{Explode: new(false)}
	}
	if style != standard {
		f.Style = style
	}
	if explode := n.get("explode"); explode.exists() && explode.isTrue() != (style == rest.Form) && style != rest.DeepObject {
		f.Explode = new(explode.isTrue())
	}
	return f
}
