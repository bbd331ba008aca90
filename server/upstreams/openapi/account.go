package openapi

import (
	"slices"

	"github.com/mcpraft/mcpraft/internal/rest"
)

// A Fate is what a tool does with a declared input.
type Fate string

// The fates.
const (
	Sent    Fate = "sent"    // the client sets it
	Fixed   Fate = "fixed"   // a constant, the path, the credential or the gateway sets it
	Dropped Fate = "dropped" // nothing sets it; the tool has a warning that names it
)

// An Input is a parameter, a form field of Swagger 2.0, or the body of an operation.
type Input struct {
	In, Name string
	Fate     Fate
}

// record notes the fate of a declared input. The first fate stays.
func (c *conversion) record(in, name string, fate Fate) {
	if !slices.ContainsFunc(c.fates, func(i Input) bool { return i.In == in && i.Name == name }) {
		c.fates = append(c.fates, Input{in, name, fate})
	}
}

// drop is the only way to omit an input, so that no input is omitted silently.
func (c *conversion) drop(in, name, reason string) {
	c.record(in, name, Dropped)
	if in == rest.InBody {
		c.warn("the optional body is omitted: %s", reason)
	} else {
		c.warn("the parameter %q is omitted: %s", label(name), reason)
	}
}

// account returns the fate of every declared input.
func (c *conversion) account(parameters []node) []Input {
	for _, in := range c.inputs {
		fate := Sent
		if in.Value != nil {
			fate = Fixed
		}
		c.record(in.In, in.Name, fate)
		for _, field := range in.fields {
			if name := field.get("name").text(); in.Insert[rest.Pointer([]string{name})] != nil {
				c.record(inFormData, name, Fixed)
			} else {
				c.record(inFormData, name, fate)
			}
		}
	}
	for _, p := range parameters {
		in, name := p.get("in").text(), p.get("name").text()
		if in != rest.InBody && !slices.ContainsFunc(c.fates, func(i Input) bool { return i.In == in && i.Name == name }) {
			c.drop(in, name, "the request has no place for it")
		}
	}
	return c.fates
}
