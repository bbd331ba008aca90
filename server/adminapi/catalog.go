package adminapi

// A Catalogue summarizes the items that an upstream lists. The counts cover the items that are
// visible to clients.
type Catalogue struct {
	Tools     uint32 `cbor:"1,keyasint,omitempty" json:"tools"`
	Resources uint32 `cbor:"2,keyasint,omitempty" json:"resources"`
	Templates uint32 `cbor:"3,keyasint,omitempty" json:"templates"`
	Prompts   uint32 `cbor:"4,keyasint,omitempty" json:"prompts"`
	Bytes     uint64 `cbor:"5,keyasint,omitempty" json:"bytes"` // approximate size of the items as listed

	Protocol string `cbor:"6,keyasint,omitempty" json:"protocol,omitempty"`          // the upstream's MCP protocol version
	Listed   Time   `cbor:"7,keyasint,omitempty" json:"listed,omitzero" clock:"log"` // when the current listing was first fetched; zero if never listed
	Error    string `cbor:"8,keyasint,omitempty" json:"error,omitempty"`             // why the latest listing failed; the previous listing stays in use
	Failed   Time   `cbor:"9,keyasint,omitempty" json:"failed,omitzero" clock:"log"` // when the listing started to fail

	Hidden      uint32        `cbor:"10,keyasint,omitempty" json:"hidden"`                // number of quarantined items, which no client can see
	Quarantined []Quarantined `cbor:"11,keyasint,omitempty" json:"quarantined,omitempty"` // the first 64 quarantined items at most; omitted in lists
	Truncated   bool          `cbor:"12,keyasint,omitempty" json:"truncated,omitempty"`   // whether the upstream lists more than the catalog can store

	Upstream uint64 `cbor:"13,keyasint,omitempty" json:"upstream_revision,omitempty"` // the upstream's revision at the time of the listing or its failure; omitted in upstream lists

	// Estimated model tokens for the tools that clients see, computed as in Tool. Omitted in upstream lists.
	Tokens int `cbor:"14,keyasint,omitempty" json:"tokens,omitempty"`

	// Tools that a user has hidden. They are not counted in `tools` or `hidden`. Omitted in upstream lists.
	HiddenTools uint32 `cbor:"15,keyasint,omitempty" json:"hidden_tools,omitempty"`

	// New or changed definitions that have not been approved or rejected. An upstream list has it only with
	// `states`.
	Unapproved uint32 `cbor:"16,keyasint,omitempty" json:"unapproved,omitempty"`

	// Items withheld from clients because their definitions are not approved. An upstream list has it only with
	// `states`.
	Held uint32 `cbor:"17,keyasint,omitempty" json:"held,omitempty"`

	IncompatibleTools uint32             `cbor:"18,keyasint,omitempty" json:"incompatible_tools,omitempty"` // tools whose input schema a model provider rejects, except HiddenTools
	Incompatible      []IncompatibleTool `cbor:"19,keyasint,omitempty" json:"incompatible,omitempty"`       // the problems of the first 64 such tools; omitted in upstream lists

	ClientWarnings []string `cbor:"20,keyasint,omitempty" json:"client_warnings,omitempty"` // limits of clients that the endpoints with this upstream exceed; omitted in upstream lists

	OverrideWithholds uint32        `cbor:"21,keyasint,omitempty" json:"override_withholds,omitempty"` // tools that an override withholds, except HiddenTools
	FirstWithheld     *WithheldTool `cbor:"22,keyasint,omitempty" json:"first_withheld,omitempty"`     // one of those tools

	Partial bool `cbor:"23,keyasint,omitempty" json:"partial,omitempty"` // Error affects only some of the upstream's lists

	Cause    string `cbor:"30,keyasint,omitempty" json:"cause,omitempty"` // of Error, as in the audit events of calls
	Subcause string `cbor:"31,keyasint,omitempty" json:"subcause,omitempty"`
}

// Quarantined describes an item that an upstream lists but no client can see.
type Quarantined struct {
	Kind   string `cbor:"1,keyasint" json:"kind" enum:"tools,resources,templates,prompts,skills"` // tools, resources, templates, prompts or skills
	Name   string `cbor:"2,keyasint,omitempty" json:"name"`                                       // empty if the item has no name
	Reason string `cbor:"3,keyasint" json:"reason"`
}

// An IncompatibleTool describes one reason why model providers reject a tool's input schema.
type IncompatibleTool struct {
	Name      string   `cbor:"1,keyasint" json:"name"` // the tool's name at /mcp
	Providers []string `cbor:"2,keyasint" json:"providers"`
	Reason    string   `cbor:"3,keyasint" json:"reason"` // the part of the schema that the providers reject
	Fix       string   `cbor:"4,keyasint" json:"fix"`    // the change that the server's author can make
}
