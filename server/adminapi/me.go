package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
)

// A Me is who asks, and what they may do.
type Me struct {
	Subject string   `cbor:"10,keyasint" json:"subject"` // user:ISSUER#NAME, or token/NAME
	Name    string   `cbor:"11,keyasint" json:"name"`    // of the token or the user, for people
	Expires Time     `cbor:"12,keyasint,omitempty" json:"expires,omitzero"`
	Roles   []string `cbor:"13,keyasint,omitempty" json:"roles"`
	Mode    string   `cbor:"14,keyasint" json:"mode"`                       // of the cluster: open, observe or enforce
	Node    string   `cbor:"15,keyasint" json:"node"`                       // that answers
	Cluster string   `cbor:"16,keyasint" json:"cluster"`                    // its name
	Version string   `cbor:"17,keyasint" json:"version"`                    // of that node's binary
	May     []string `cbor:"18,keyasint,omitempty" json:"may"`              // operations that the caller may use on something
	Traces  bool     `cbor:"19,keyasint,omitempty" json:"traces,omitempty"` // that node sends some to a collector
}

// MeRequest asks a node who the caller is. It needs no leader.
type MeRequest struct {
	bare
	ReadOptions
}

func (*MeRequest) op() Op          { return OpMe }
func (*MeRequest) About() Resource { return own }

// Me tells who the caller is and what they may do.
func (c *Client) Me(ctx context.Context, r *MeRequest) (Me, Info, error) { return call[Me](ctx, c, r) }

// Console is the address at which a browser shows the console, signed in as the caller, within a minute.
func (c *Client) Console(ctx context.Context) (address string, err error) {
	err = c.each(ctx, harmless, func(ctx context.Context, t target) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, t.base()+"/console/code", http.NoBody)
		if err != nil {
			return &unsentError{err}
		}
		req.Header.Set("Authorization", "Bearer "+c.http.token)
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
