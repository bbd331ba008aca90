// Package rest maps tool calls to the requests of a REST API, and responses to tool results. It
// does no I/O. Start with [Compile], which validates an [Operation].
//
// A request means what access rules and guardrails saw. No argument can change the structure of the
// path, the host, another parameter or a credential, or select another operation. Values are never
// coerced, defaulted or rounded.
package rest

import (
	"encoding/json"
	"strings"
)

// Limits of operations and calls.
const (
	MaxOperations = 2000     // per upstream
	MaxBytes      = 2 << 20  // of an upstream's operations, as JSON
	MaxOperation  = 60 << 10 // bytes of one operation, as JSON
	MaxName       = 64       // bytes of the name of an operation or an argument
	MaxURL        = 8 << 10
	MaxHeader     = 8 << 10  // bytes of one header value
	MaxResponse   = 16 << 20 // after decompression
)

// Locations of an argument.
const (
	InPath   = "path"
	InQuery  = "query"
	InHeader = "header"
	InBody   = "body"
)

// Styles of serialization, as defined by OpenAPI. TabDelimited is the tsv format of Swagger 2.0.
const (
	Simple         = "simple"
	Label          = "label"
	Matrix         = "matrix"
	Form           = "form"
	SpaceDelimited = "spaceDelimited"
	PipeDelimited  = "pipeDelimited"
	TabDelimited   = "tabDelimited"
	DeepObject     = "deepObject"
)

// An Operation is one request of an API, which clients see as a tool.
type Operation struct {
	Name        string              `json:"name" merge:"exclusive"`
	Request     string              `json:"request" merge:"exclusive"` // the method and the path below the base URL: GET /orders/{id}
	Description string              `json:"description,omitempty" merge:"rewound"`
	ReadOnly    *bool               `json:"read_only,omitempty" merge:"exclusive"` // overrides the hint that follows from the method
	Accept      string              `json:"accept,omitempty" merge:"exclusive"`    // the Accept header; the default prefers JSON
	Arguments   map[string]Argument `json:"arguments,omitempty" merge:"exclusive"`

	// OtherRoutes holds the API's other paths for this method that the arguments must not form; see
	// [NewRoute]. It is nil if they are unknown, and empty if there are none.
	OtherRoutes     []string          `json:"other_routes,omitzero" merge:"exclusive"`
	Fixed           map[string]string `json:"fixed,omitempty" merge:"exclusive"`            // names that can have only one value, at any depth of any argument
	ResponseHeaders []string          `json:"response_headers,omitempty" merge:"exclusive"` // returned in addition to the standard headers
}

// An Argument is a parameter or the body of a request.
type Argument struct {
	In          string           `json:"in" merge:"exclusive"`
	Name        string           `json:"name,omitempty" merge:"exclusive"`    // in the request, if it differs from the argument's name
	Required    bool             `json:"required,omitzero" merge:"exclusive"` // implied in the path
	Style       string           `json:"style,omitempty" merge:"exclusive"`   // default: Form in the query, otherwise Simple
	Explode     *bool            `json:"explode,omitempty" merge:"exclusive"` // default: true only for Form
	Slashes     bool             `json:"slashes,omitzero" merge:"exclusive"`  // a path value can span segments
	ContentType string           `json:"content_type,omitempty" merge:"exclusive"`
	Encoding    map[string]Field `json:"encoding,omitempty" merge:"exclusive"` // of the fields of a form or multipart body
	Value       json.RawMessage  `json:"value,omitzero" merge:"exclusive"`     // a constant, which clients neither see nor set
	Schema      json.RawMessage  `json:"schema,omitzero" merge:"exclusive"`

	EncodedSlashes *bool                      `json:"encoded_slashes,omitempty" merge:"exclusive"` // a path value can contain a slash, which is sent as %2F
	Insert         map[string]json.RawMessage `json:"insert,omitempty" merge:"exclusive"`          // constant fields, by JSON pointer; see [Each]
}

// A Field describes the serialization of one field of a form.
type Field struct {
	Style       string `json:"style,omitempty" merge:"exclusive"`
	Explode     *bool  `json:"explode,omitempty" merge:"exclusive"`
	ContentType string `json:"content_type,omitempty" merge:"exclusive"`
	File        bool   `json:"file,omitzero" merge:"exclusive"`      // the value is base64, and is sent as a file part
	Filename    string `json:"filename,omitempty" merge:"exclusive"` // the field that holds the file's name
}

// Method returns the HTTP method.
func (o *Operation) Method() string {
	method, _, _ := strings.Cut(o.Request, " ")
	return method
}

// IsReadOnly reports whether the tool is annotated as read-only. All other tools are destructive.
func (o *Operation) IsReadOnly() bool {
	if o.ReadOnly != nil {
		return *o.ReadOnly
	}
	method := o.Method()
	return method == "GET" || method == "HEAD" || method == "QUERY"
}
