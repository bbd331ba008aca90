package adminapi

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// ConvertOpenAPIRequest converts an API description to operations, and stores nothing. It needs the
// permission upstreams.put for at least one upstream.
type ConvertOpenAPIRequest struct {
	ReadOptions
	ConversionSpec `body:"json"`
}

// A ConversionSpec is the body of [ConvertOpenAPIRequest].
type ConversionSpec struct {
	// Swagger 2.0 or OpenAPI 3.0 to 3.2, as JSON or YAML of at most 4 MiB, without references to other files.
	Document string `json:"document"`

	URL  string            `json:"url,omitempty"`  // replaces the description's server
	Only []string          `json:"only,omitempty"` // patterns of names; the default is all operations
	Set  map[string]string `json:"set,omitempty"`  // constant arguments

	// Headers and Query name the parameters that the credential supplies.
	Headers []string `json:"headers,omitempty"`
	Query   []string `json:"query,omitempty"` // the query parameters that the credential supplies
}

// A Conversion is the response to [ConvertOpenAPIRequest].
type Conversion struct {
	Title    string             `json:"title"`
	Version  string             `json:"version"`
	URL      string             `json:"url,omitempty"` // the base URL, if it is known
	Tools    []ConvertedTool    `json:"tools"`
	Skipped  []SkippedOperation `json:"skipped"`
	Schemes  []SecurityScheme   `json:"schemes"`
	Warnings []string           `json:"warnings,omitempty"`
}

// A ConvertedTool is an operation for [UpstreamSpec].
type ConvertedTool struct {
	Operation json.RawMessage `json:"operation" schema:"object"` // an element of an upstream's operations
	Tags      []string        `json:"tags,omitempty"`
	Tokens    int             `json:"tokens"` // the estimated size in a model's context
	Warnings  []string        `json:"warnings,omitempty"`
}

// A SkippedOperation is an operation that cannot be a tool.
type SkippedOperation struct {
	Name    string `json:"name"`
	Request string `json:"request"`
	Reason  string `json:"reason"`
}

// A SecurityScheme is a kind of authentication that the converted operations accept.
type SecurityScheme struct {
	// Such as header, query, basic, bearer, authorizationCode or clientCredentials.
	Kind string `json:"kind"`

	Name         string   `json:"name,omitempty"` // of the header or query parameter
	AuthorizeURL string   `json:"authorize_url,omitempty"`
	TokenURL     string   `json:"token_url,omitempty"`
	Scopes       []string `json:"scopes,omitempty"` // the scopes of the converted operations
}

func (*ConvertOpenAPIRequest) About() Resource { return some(record.PatternUpstream) }
