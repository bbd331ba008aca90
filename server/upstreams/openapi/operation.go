package openapi

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// tokenBytes is the size of a model token, as the catalog estimates it.
const tokenBytes = 4

// A conversion is the state of converting one endpoint. An error skips the endpoint.
type conversion struct {
	*run
	endpoint *endpoint
	inputs   []*input
	fates    []Input
	warnings []string

	used, usedSlashes map[string]bool // the keys of Set and Slashes that have matched
	uncovered         string          // why the model would control a constant
}

func (c *conversion) warn(format string, args ...any) {
	if warning := fmt.Sprintf(format, args...); !slices.Contains(c.warnings, warning) {
		c.warnings = append(c.warnings, warning)
	}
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
	if err := c.addRoutes(&o, parameters); err != nil {
		return Tool{}, err
	}
	o.Fixed, o.ResponseHeaders = c.fixedNames(), c.responseHeaders()
	compiled, err := rest.Compile(o)
	if err != nil {
		return Tool{}, err
	}
	if o.IsReadOnly() {
		c.warnOfWrite()
	}
	inputs := c.account(parameters)
	return Tool{Operation: o, Tags: e.tags(), Tokens: tokensOf(compiled.Definition()), Inputs: inputs, Warnings: c.warnings}, nil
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

// A verb is what the name of an operation suggests.
type verb int

const (
	unknownVerb verb = iota
	readVerb
	writeVerb
)

var (
	wordPattern = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
	readVerbs   = strings.Fields("get list search find read check show fetch retrieve describe query download count lookup view")
	writeVerbs  = strings.Fields(`activate add append approve assign cancel clear copy create deactivate delete destroy disable edit
		enable execute insert invite logout modify move publish purge reboot reject remove rename replace reset restart restore
		revert revoke rotate save send set submit subscribe terminate toggle unlock unsubscribe update upload upsert write`)
)

// verbOf classifies the first verb in an endpoint's ID, or else in its path.
func verbOf(e *endpoint) verb {
	for _, word := range wordPattern.FindAllString(cmp.Or(e.id(), e.path), -1) {
		switch word = strings.ToLower(word); {
		case slices.Contains(readVerbs, word):
			return readVerb
		case slices.Contains(writeVerbs, word):
			return writeVerb
		}
	}
	return unknownVerb
}

// warnOfWrite warns if a read-only operation could write.
func (c *conversion) warnOfWrite() {
	switch v := verbOf(c.endpoint); {
	case v == writeVerb:
		c.warn("its name suggests a write, but %s marks it as read-only; if it writes, set read_only: false", c.endpoint.method)
	case v == unknownVerb && c.writesByGet:
		c.warn("%s marks it as read-only, but this API seems to write with GET; if it writes, set read_only: false", c.endpoint.method)
	}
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
