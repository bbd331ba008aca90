package openapi

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

const (
	maxSchemaBytes = 8 << 10  // of an operation's schemas, unless their required values and first level need more
	maxFlatBytes   = 32 << 10 // of those
	maxLevels      = 12
)

// arguments names the inputs, and gives each a constant or a schema.
func (c *conversion) arguments() (map[string]rest.Argument, error) {
	names := c.argumentNames()
	if err := c.applyConstants(names); err != nil {
		return nil, err
	}
	if err := c.fitSchemas(); err != nil {
		return nil, err
	}
	arguments := map[string]rest.Argument{}
	for _, in := range c.inputs {
		if c.looksSecret(in) {
			c.warn("the parameter %q looks like a secret; if it is one, supply it with a credential", label(in.Name))
		}
		a := in.Argument
		a.Required = a.Required && a.In != rest.InPath && a.Value == nil
		if a.Name == names[in] {
			a.Name = ""
		}
		if a.In == rest.InBody && a.ContentType == "application/json" {
			a.ContentType = ""
		}
		arguments[names[in]] = a
	}
	return arguments, nil
}

func (c *conversion) looksSecret(in *input) bool {
	if !redact.IsSecret(in.Name, "") {
		return false
	}
	merged, _ := c.document.merge(in.schema) // already checked
	return merged.types() == nil || slices.Contains(merged.types(), "string")
}

// argumentNames returns a unique, valid name for each input. In a collision, the plain name goes to
// the body, then to the path, and then to a parameter whose name needs no change.
func (c *conversion) argumentNames() map[*input]string {
	rank := func(in *input) int {
		return slices.Index([]bool{in.In == rest.InBody, in.In == rest.InPath, rest.IsName(in.Name), true}, true)
	}
	slices.SortStableFunc(c.inputs, func(a, b *input) int { return rank(a) - rank(b) })
	names, taken := map[*input]string{}, map[string]bool{}
	for _, in := range c.inputs {
		name := cmp.Or(sanitize(in.Name, notInArgumentName), in.In)
		if taken[name] {
			name += "_" + in.In
			in.description = fmt.Sprintf("The %s parameter %s. %s", in.In, in.Name, in.description)
		}
		for taken[name] || len(name) > rest.MaxName {
			name = withHash(name, name+in.Name)
		}
		names[in], taken[name] = name, true
	}
	return names
}

// fitSchemas writes the schemas in as much detail as fits. It first shortens descriptions, then removes
// levels of optional values, and then those of required values.
func (c *conversion) fitSchemas() error {
	d := detail{levels: maxLevels, optionalLevels: maxLevels}
	err := c.writeSchemas(d, maxSchemaBytes)
	if !errors.Is(err, errSchemaSize) {
		return err
	}
	d.brief = true
	for err = c.writeSchemas(d, maxSchemaBytes); errors.Is(err, errSchemaSize) && d.levels > 0; {
		if d.optionalLevels > 0 {
			d.optionalLevels--
		} else {
			d.levels--
		}
		limit := maxSchemaBytes
		if d.optionalLevels == 0 {
			limit = maxFlatBytes
		}
		err = c.writeSchemas(d, limit)
	}
	const simplified = "its schema exceeds %d KiB, so it is simplified: "
	switch {
	case d.levels < maxLevels:
		c.warn(simplified+"optional values, and all values below level %d, have only a type", maxSchemaBytes>>10, d.levels)
	case d.optionalLevels < maxLevels:
		c.warn(simplified+"optional values below level %d have only a type", maxSchemaBytes>>10, d.optionalLevels+1)
	default:
		c.warn(simplified+"descriptions are shortened and long enums are omitted", maxSchemaBytes>>10)
	}
	return err
}

func (c *conversion) writeSchemas(d detail, limit int) error {
	w := c.newWriter(d, limit)
	for _, in := range c.inputs {
		if in.Value != nil {
			continue
		}
		s := w.input(in)
		if w.err != nil {
			return w.err
		}
		var err error
		if in.Schema, err = strictjson.Marshal(s); err != nil {
			return err
		}
		if limit -= len(in.Schema); limit < 0 {
			return errSchemaSize
		}
	}
	return nil
}
