package adminapi

import (
	"context"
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
	Document string            `json:"document"`       // JSON or YAML, without references to other files
	URL      string            `json:"url,omitempty"`  // replaces the description's server
	Only     []string          `json:"only,omitempty"` // patterns of names; the default is all operations
	Set      map[string]string `json:"set,omitempty"`  // constant arguments

	// Headers and Query name the parameters that the credential supplies.
	Headers []string `json:"headers,omitempty"`
	Query   []string `json:"query,omitempty"`
}

// A Conversion is the response to [ConvertOpenAPIRequest].
type Conversion struct {
	Title    string             `json:"title"`
	Version  string             `json:"version"`
	URL      string             `json:"url,omitempty"`
	Tools    []ConvertedTool    `json:"tools"`
	Skipped  []SkippedOperation `json:"skipped"`
	Schemes  []SecurityScheme   `json:"schemes"`
	Warnings []string           `json:"warnings,omitempty"`
}

// A ConvertedTool is an operation for [UpstreamSpec].
type ConvertedTool struct {
	Operation json.RawMessage `json:"operation"`
	Tags      []string        `json:"tags,omitempty"`
	Tokens    int             `json:"tokens"`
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
	Kind         string   `json:"kind"`
	Name         string   `json:"name,omitempty"` // of the header or query parameter
	AuthorizeURL string   `json:"authorize_url,omitempty"`
	TokenURL     string   `json:"token_url,omitempty"`
	Scopes       []string `json:"scopes,omitempty"`
}

func (*ConvertOpenAPIRequest) op() Op          { return OpConvertOpenAPI }
func (*ConvertOpenAPIRequest) About() Resource { return some(record.PatternUpstream) }

// ConvertOpenAPI converts an API description on the responding node.
func (c *Client) ConvertOpenAPI(ctx context.Context, r *ConvertOpenAPIRequest) (Conversion, Info, error) {
	return call[Conversion](ctx, c, r)
}
