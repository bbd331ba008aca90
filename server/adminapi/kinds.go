package adminapi

import "encoding/json"

// A KindInfo describes a kind of configuration document, so that a client can generate forms for it.
type KindInfo struct {
	Kind    string `json:"kind"`
	Summary string `json:"summary"`

	// Whether the document's name or fields of its spec identify an object, or the cluster has only one.
	Naming string `json:"naming" enum:"named,by_spec,singleton"`

	// For a kind that is stored as objects, the name in its route /v1/PLURAL and the prefix of its operations.
	Plural string `json:"plural,omitempty"`

	// JSON Schema of a document's spec. Properties are in form order, and each has a title. The format `duration`
	// means a value such as 30s, not ISO 8601.
	Schema json.RawMessage `json:"schema,omitempty" schema:"object"`
}

// KindsRequest lists the kinds that the responding node supports. It does not require a leader.
type KindsRequest struct {
	ReadOptions
	Brief bool `query:"brief"` // omit the schemas
}

func (*KindsRequest) About() Resource { return own }
