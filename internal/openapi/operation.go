package openapi

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/strictjson"
)

// tokenBytes is the size of a model token, as the catalog estimates it.
const tokenBytes = 4

// A conversion is the state of converting one endpoint. An error skips the endpoint.
type conversion struct {
	*run
	endpoint *endpoint
	inputs   []*input
	warnings []string
}

func (c *conversion) warn(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

func (c *conversion) convert() (Tool, error) {
	e := c.endpoint
	if err := c.checkEndpoint(); err != nil {
		return Tool{}, err
	}
	o := rest.Operation{Name: e.name, Description: e.describe()}
	parameters, err := e.parameters()
	if err != nil {
		return Tool{}, err
	}
	path := newTemplate(e.path, parameters)
	o.Request = e.method + " " + path.String()
	if o.Accept, err = c.accept(); err != nil {
		return Tool{}, err
	}
	if err := cmp.Or(c.addBody(parameters), c.addParameters(parameters, path)); err != nil {
		return Tool{}, err
	}
	if o.Arguments, err = c.arguments(); err != nil {
		return Tool{}, err
	}
	compiled, err := rest.Compile(o)
	if err != nil {
		return Tool{}, err
	}
	if o.IsReadOnly() && suggestsWrite(e) {
		c.warn("its name suggests a write, but %s marks it as read-only; if it writes, set read_only: false", e.method)
	}
	return Tool{Operation: o, Tags: e.tags(), Tokens: tokensOf(compiled.Definition()), Warnings: c.warnings}, nil
}

func (c *conversion) checkEndpoint() error {
	switch e := c.endpoint; {
	case e.err != nil:
		return e.err
	case !e.isMap():
		return errors.New("it is not an object")
	case !isLegible(e.path) || strings.Contains(e.path, "://"):
		return errors.New("its path is a URL, is too long, or has invisible characters")
	case e.get("deprecated").isTrue() && !slices.ContainsFunc(c.Only, e.hasName):
		return errors.New("it is deprecated; to include it, name it with --only")
	}
	return c.document.checkServer(c.endpoint, c.BaseURL)
}

func (e *endpoint) describe() string {
	for _, source := range []node{e.node, e.item} {
		summary, text := prose(source.get("summary").text(), maxDescription), prose(source.get("description").text(), maxDescription)
		if !strings.HasPrefix(text, strings.TrimSuffix(summary, ".")) {
			text = prose(summary+"\n\n"+text, maxDescription)
		}
		if text != "" {
			return text
		}
	}
	return label(e.request())
}

// accept returns the Accept header for the successful responses, or "" if the default is suitable.
func (c *conversion) accept() (string, error) {
	responses := c.endpoint.get("responses").resolved()
	types := c.swaggerTypes("produces")
	for status, response := range responses.members() {
		if strings.HasPrefix(status, "2") {
			types = append(types, contentTypes(response.resolved())...)
		}
	}
	finite := slices.DeleteFunc(slices.Clone(types), func(name string) bool { return strings.HasPrefix(name, "text/event-stream") })
	if len(finite) == 0 && (len(types) > 0 || responses.has("101")) {
		return "", errors.New("its response is a stream")
	}
	best := bestType(finite)
	if best == "application/json" || rest.MediaOf(best) == rest.Binary || strings.Contains(best, "*") {
		return "", nil
	}
	return label(best) + ", */*;q=0.8", nil
}

var (
	wordPattern = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
	readVerbs   = strings.Fields("get list search find read check show fetch retrieve describe query download")
	writeVerbs  = strings.Fields("create add update set delete remove destroy send cancel reset revoke purge enable disable restart logout")
)

// suggestsWrite reports whether the first verb in an endpoint's ID, or else its path, is a write.
func suggestsWrite(e *endpoint) bool {
	for _, word := range wordPattern.FindAllString(cmp.Or(e.id(), e.path), -1) {
		if word = strings.ToLower(word); slices.Contains(readVerbs, word) || slices.Contains(writeVerbs, word) {
			return slices.Contains(writeVerbs, word)
		}
	}
	return false
}

// tokensOf estimates the size of the parts of a definition that a model reads.
func tokensOf(definition []byte) int {
	size := len(definition)
	for m := range strictjson.Members(definition) {
		if name := string(m.Name); name == `"annotations"` || name == `"_meta"` {
			size -= len(m.Name) + len(m.Value)
		}
	}
	return size / tokenBytes
}
