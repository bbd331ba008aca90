package rest

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// MetaRequest is the key in a tool's _meta that identifies its request mapping.
const MetaRequest = "io.github.mcpraft/request"

type definition struct {
	Name        string            `json:"name"`
	Description string            `json:"description,omitempty"`
	InputSchema inputSchema       `json:"inputSchema"`
	Annotations map[string]bool   `json:"annotations"`
	Meta        map[string]string `json:"_meta"`
}

type inputSchema struct {
	Type                 string                     `json:"type"`
	Properties           map[string]json.RawMessage `json:"properties"`
	Required             []string                   `json:"required,omitempty"`
	AdditionalProperties bool                       `json:"additionalProperties"`
}

// Definition returns the tool as an element of a tools/list result. It changes with the request
// mapping, so that a review of the definition also covers where the arguments go.
func (t *Tool) Definition() []byte {
	o := t.operation
	schema := inputSchema{Type: "object", Properties: map[string]json.RawMessage{}}
	for _, in := range t.inputs {
		if in.Value != nil {
			continue
		}
		schema.Properties[in.argument] = json.RawMessage("{}")
		if in.Schema != nil {
			schema.Properties[in.argument] = strictjson.Sorted(in.Schema)
		}
		if in.Required {
			schema.Required = append(schema.Required, in.argument)
		}
	}
	encoded, _ := strictjson.Marshal(definition{ // Compile has encoded all of its parts
		Name: o.Name, Description: o.Description, InputSchema: schema,
		Annotations: map[string]bool{"readOnlyHint": o.IsReadOnly(), "destructiveHint": !o.IsReadOnly()},
		Meta:        map[string]string{MetaRequest: fmt.Sprintf("%s %x", o.Request, t.mappingDigest())},
	})
	return encoded
}

// mappingDigest covers the parts of the operation that the definition does not show.
func (t *Tool) mappingDigest() []byte {
	mapping := Operation{Accept: t.operation.Accept, Fixed: t.operation.Fixed, Arguments: map[string]Argument{}}
	for _, in := range t.inputs {
		a := in.Argument
		if a.Schema = nil; a.SlashMode() == NoSlashes { // the default
			a.EncodedSlashes = nil
		}
		mapping.Arguments[in.argument] = a
	}
	encoded, _ := strictjson.Marshal(mapping)
	sum := sha256.Sum256(strictjson.Sorted(encoded))
	return sum[:16]
}
