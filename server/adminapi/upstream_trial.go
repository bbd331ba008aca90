package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// TestUpstreamRequest connects to an upstream from the responding node, and saves nothing. It needs
// the same permissions as a PutUpstreamRequest with the same settings.
type TestUpstreamRequest struct {
	WriteOptions
	Alias            string `json:"-" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
	UpstreamTestSpec `body:"json"`
}

// An UpstreamTestSpec is the body of [TestUpstreamRequest].
type UpstreamTestSpec struct {
	UpstreamSpec

	// The header name, or several separated by commas. Defaults to Authorization.
	Header string `json:"header,omitempty"`

	// The complete header value, such as `Bearer TOKEN`, with one line for each header. Cannot be combined with
	// `credential` or `secret_ref`.
	Secret string `json:"secret,omitempty" schema:"writeOnly"`
}

// An UpstreamTestResult is the response to [TestUpstreamRequest], also if the upstream failed.
type UpstreamTestResult struct {
	OK              bool     `json:"ok"`
	Error           string   `json:"error,omitempty"`    // why the test failed
	Hint            string   `json:"hint,omitempty"`     // the next step after a failure
	Redirect        string   `json:"redirect,omitempty"` // the URL to which the server redirects, without its query
	NeedsLogin      bool     `json:"needs_login"`        // the server responded with 401 and advertises OAuth
	ProtocolVersion string   `json:"protocol_version,omitempty"`
	ServerName      string   `json:"server_name,omitempty"` // as reported by the server
	ServerVersion   string   `json:"server_version,omitempty"`
	Tools           int      `json:"tools"` // number of tools that the server lists
	Took            Duration `json:"took"`
}

func (r *TestUpstreamRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
