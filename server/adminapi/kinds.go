package adminapi

import (
	"context"
	"encoding/json"
)

// A KindInfo describes a kind of configuration document, so that a client can generate forms for it.
type KindInfo struct {
	Kind    string          `json:"kind"`
	Summary string          `json:"summary"`
	Naming  string          `json:"naming"`           // named, by_spec or singleton
	Plural  string          `json:"plural,omitempty"` // for a kind in record.Kinds, the name in its routes and operations
	Schema  json.RawMessage `json:"schema,omitempty"` // the JSON Schema of a document's spec
}

// KindsRequest lists the kinds that the responding node supports. It does not require a leader.
type KindsRequest struct {
	ReadOptions
	Brief bool `query:"brief"` // omit the schemas
}

func (*KindsRequest) op() Op          { return OpKinds }
func (*KindsRequest) About() Resource { return own }

// Kinds lists the kinds of configuration documents.
func (c *Client) Kinds(ctx context.Context, r *KindsRequest) (Page[KindInfo], Info, error) {
	return call[Page[KindInfo]](ctx, c, r)
}
