package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
)

// Me describes the caller and the caller's permissions.
type Me struct {
	Subject string   `cbor:"10,keyasint" json:"subject"` // user:ISSUER#NAME, or token/NAME
	Name    string   `cbor:"11,keyasint" json:"name"`    // display name of the token or user
	Expires Time     `cbor:"12,keyasint,omitempty" json:"expires,omitzero"`
	Roles   []string `cbor:"13,keyasint,omitempty" json:"roles"`
	Mode    string   `cbor:"14,keyasint" json:"mode" enum:"open,observe,enforce"` // the cluster's access mode: open, observe or enforce
	Node    string   `cbor:"15,keyasint" json:"node"`                             // the responding node
	Cluster string   `cbor:"16,keyasint" json:"cluster"`                          // the cluster's name
	Version string   `cbor:"17,keyasint" json:"version"`                          // version of the responding node's binary
	May     []string `cbor:"18,keyasint,omitempty" json:"may"`                    // operations that the caller is allowed to use on at least one resource
	Traces  bool     `cbor:"19,keyasint,omitempty" json:"traces,omitempty"`       // the responding node exports traces to a collector

	// The URL of the aggregate endpoint, ending in /mcp. It is below `auth.public_url` if that is set, and
	// otherwise at the responding node's MCP listener.
	MCPURL string `cbor:"20,keyasint,omitempty" json:"mcp_url,omitempty"`

	// Whether MCP clients can sign in through the gateway, so that they need no API token.
	SignIn bool `cbor:"21,keyasint,omitempty" json:"sign_in,omitempty"`
}

// MeRequest reads the caller's identity and permissions. It does not require a leader.
type MeRequest struct{ ReadOptions }

func (*MeRequest) About() Resource { return own }

// Console returns a URL that opens the web console signed in as the caller. The URL is valid for
// one minute.
func (c *Client) Console(ctx context.Context) (address string, err error) {
	err = c.each(ctx, retryRead, func(ctx context.Context, t target) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.base()+"/console/code", http.NoBody)
		if err != nil {
			return &unsentError{err}
		}
		req.Header.Set("Authorization", "Bearer "+c.http.token())
		resp, body, err := c.http.exchange(req)
		if err != nil {
			return err
		}
		var made struct {
			Code string `json:"code"`
		}
		if resp.StatusCode != http.StatusOK || json.Unmarshal(body, &made) != nil {
			return httpError(t.addr, resp, body)
		}
		address = t.base() + "/console/#code=" + made.Code
		return nil
	})
	return address, err
}
