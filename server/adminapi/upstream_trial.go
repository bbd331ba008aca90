package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// TestUpstreamRequest connects to an upstream from the responding node, and saves nothing. It needs
// the same permissions as a PutUpstreamRequest with the same settings.
type TestUpstreamRequest struct {
	WriteOptions
	Alias            string `json:"-" path:"alias"`
	UpstreamTestSpec `body:"json"`
}

// An UpstreamTestSpec is the body of [TestUpstreamRequest].
type UpstreamTestSpec struct {
	UpstreamSpec

	// Header and Secret are a header credential that is not stored, as in NewCredential.
	Header string `json:"header,omitempty"`
	Secret string `json:"secret,omitempty"`
}

// An UpstreamTestResult is the response to [TestUpstreamRequest], also if the upstream failed.
type UpstreamTestResult struct {
	OK              bool     `json:"ok"`
	Error           string   `json:"error,omitempty"`
	Hint            string   `json:"hint,omitempty"`
	Redirect        string   `json:"redirect,omitempty"` // the URL to which the server redirects, without its query
	NeedsLogin      bool     `json:"needs_login"`        // the server responded with 401 and advertises OAuth
	ProtocolVersion string   `json:"protocol_version,omitempty"`
	ServerName      string   `json:"server_name,omitempty"`
	ServerVersion   string   `json:"server_version,omitempty"`
	Tools           int      `json:"tools"`
	Took            Duration `json:"took"`
}

func (*TestUpstreamRequest) op() Op            { return OpTestUpstream }
func (r *TestUpstreamRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }

// TestUpstream tests the connection to an upstream without saving it.
func (c *Client) TestUpstream(ctx context.Context, r *TestUpstreamRequest) (UpstreamTestResult, Info, error) {
	return call[UpstreamTestResult](ctx, c, r)
}
