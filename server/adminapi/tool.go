package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// A Tool is a tool that an upstream lists, whether or not it is visible to clients.
type Tool struct {
	Name        string `cbor:"1,keyasint" json:"name"`   // name at /mcp
	Server      string `cbor:"2,keyasint" json:"server"` // alias of the upstream
	Own         string `cbor:"3,keyasint" json:"own"`    // the upstream's own name for the tool
	Title       string `cbor:"4,keyasint,omitempty" json:"title,omitempty"`
	Description string `cbor:"5,keyasint,omitempty" json:"description,omitempty"`

	// Estimated model tokens: a quarter of the size in bytes of `name`, `description` and `inputSchema` as JSON.
	Tokens int `cbor:"6,keyasint,omitempty" json:"tokens"`

	Hidden *Hidden `cbor:"7,keyasint,omitempty" json:"hidden,omitempty"` // nil if not hidden

	// Whether the tool is withheld from clients until its definition is approved. See
	// /v1/upstreams/{alias}/review.
	Held bool `cbor:"8,keyasint,omitempty" json:"held,omitempty"`

	Withheld bool `cbor:"9,keyasint,omitempty" json:"withheld,omitempty"` // whether the upstream's `withhold_incompatible` hides the tool

	// Why an override withholds the tool from clients. Absent if none does.
	OverrideWithholds string `cbor:"10,keyasint,omitempty" json:"override_withholds,omitempty"`

	// Whether the tool's definition awaits review. Clients can use the tool unless it is also `held`.
	Unapproved bool `cbor:"15,keyasint,omitempty" json:"unapproved,omitempty"`

	Verdict Verdict `cbor:"16,keyasint,omitzero" json:"verdict,omitzero"` // for ToolsRequest.As, or else for a client whom all rules allow
}

// Hidden explains why clients can neither see nor call a tool.
type Hidden struct {
	Of string    `cbor:"1,keyasint" json:"of"` // the matching pattern, such as tool/crm/delete_*
	By Principal `cbor:"2,keyasint" json:"by"` // the user who hid the tool
	At Time      `cbor:"3,keyasint" json:"at" clock:"log"`
}

// ToolsRequest lists tools, sorted by name.
type ToolsRequest struct {
	ReadOptions
	After  string `cbor:"10,keyasint,omitempty" query:"after"`                                             // start after this name
	Limit  uint64 `cbor:"11,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
	Server string `cbor:"12,keyasint,omitempty" query:"server"`                                            // only tools of this upstream
	Hidden *bool  `cbor:"13,keyasint,omitempty" query:"hidden"`                                            // true: only hidden tools; false: only visible tools; nil: all
	Query  string `cbor:"14,keyasint,omitempty" query:"q" schema:"maxLength=512"`                          // words that the name at /mcp must contain, in any case

	// As names the caller of the verdicts, as in [Somebody], or as token/NAME. Group replaces the caller's groups.
	// Either needs the permission access.explain, includes the tools of disabled upstreams and invalid tools, and
	// lets Server be a virtual server.
	As string `cbor:"15,keyasint,omitempty" query:"as"`

	// A group that replaces the caller's groups. Without `as`, the caller is any member.
	Group string `cbor:"16,keyasint,omitempty" query:"group"`
}

// HideToolsRequest hides or unhides tools for all clients at every endpoint, overriding earlier
// requests. It does not accept IfMatch.
type HideToolsRequest struct {
	WriteOptions
	HideToolsSpec `body:"json"`
}

// A HideToolsSpec is the body of [HideToolsRequest].
type HideToolsSpec struct {
	// Tool names at /mcp with wildcards anywhere, such as `crm__search`, `crm__*` or `*__*_delete`, or patterns
	// such as `tool/crm/delete_*`.
	Tools []string `cbor:"10,keyasint" json:"tools" schema:"minItems=1 maxItems=1000"`

	Show bool `cbor:"11,keyasint,omitempty" json:"show,omitempty"` // unhide the tools instead of hiding them
}

// HiddenTools is the response to [HideToolsRequest].
type HiddenTools struct {
	Receipt

	// Number of tools that the request currently matches, which are now hidden or unhidden.
	Tools int `cbor:"10,keyasint,omitempty" json:"tools"`

	// Entries that currently match no tool. They are stored and apply if a matching tool appears.
	Unmatched []string `cbor:"11,keyasint,omitempty" json:"unmatched,omitempty"`
}

func (*ToolsRequest) About() Resource     { return some(record.PatternTool) }
func (*HideToolsRequest) About() Resource { return some(record.PatternTool) }
