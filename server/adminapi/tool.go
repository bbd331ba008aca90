package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Tool is a tool that an upstream lists, whether or not it is visible to clients.
type Tool struct {
	Name        string  `cbor:"1,keyasint" json:"name"`   // name at /mcp
	Server      string  `cbor:"2,keyasint" json:"server"` // alias of the upstream
	Own         string  `cbor:"3,keyasint" json:"own"`    // name at the upstream
	Title       string  `cbor:"4,keyasint,omitempty" json:"title,omitempty"`
	Description string  `cbor:"5,keyasint,omitempty" json:"description,omitempty"`
	Tokens      int     `cbor:"6,keyasint,omitempty" json:"tokens"`             // estimated model tokens: the bytes of name, description and inputSchema, divided by 4
	Hidden      *Hidden `cbor:"7,keyasint,omitempty" json:"hidden,omitempty"`   // nil if not hidden
	Held        bool    `cbor:"8,keyasint,omitempty" json:"held,omitempty"`     // withheld from clients until its definition is approved
	Withheld    bool    `cbor:"9,keyasint,omitempty" json:"withheld,omitempty"` // hidden by the upstream's WithholdIncompatible

	OverrideWithholds string `cbor:"10,keyasint,omitempty" json:"override_withholds,omitempty"` // why an override withholds it from clients

	Unapproved bool `cbor:"15,keyasint,omitempty" json:"unapproved,omitempty"` // its definition awaits review, whether or not it is held

	Verdict Verdict `cbor:"16,keyasint,omitzero" json:"verdict,omitzero"` // for ToolsRequest.As, or else for a client whom all rules allow
}

// Hidden explains why clients can neither see nor call a tool.
type Hidden struct {
	Of string    `cbor:"1,keyasint" json:"of"` // the matching pattern, such as tool/crm/delete_*
	By Principal `cbor:"2,keyasint" json:"by"` // the user who hid the tool
	At Time      `cbor:"3,keyasint" json:"at"`
}

// ToolsRequest lists tools, sorted by name.
type ToolsRequest struct {
	ReadOptions
	After  string `cbor:"10,keyasint,omitempty" query:"after"`
	Limit  uint64 `cbor:"11,keyasint,omitempty" query:"limit"`  // 1 to 1000; 0 means 100
	Server string `cbor:"12,keyasint,omitempty" query:"server"` // only tools of this upstream
	Hidden *bool  `cbor:"13,keyasint,omitempty" query:"hidden"` // true: only hidden tools; false: only visible tools; nil: all
	Query  string `cbor:"14,keyasint,omitempty" query:"q"`      // words that the name at /mcp must contain, in any case

	// As names the caller of the verdicts, as in [Somebody], or as token/NAME. Group replaces the caller's groups.
	// Either needs the permission access.explain, includes the tools of disabled upstreams and invalid tools, and
	// lets Server be a virtual server.
	As    string `cbor:"15,keyasint,omitempty" query:"as"`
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
	Tools []string `cbor:"10,keyasint" json:"tools"`                    // 1 to 1000 patterns or names at /mcp, such as crm__search, crm__delete_*, crm__*, *__delete_*
	Show  bool     `cbor:"11,keyasint,omitempty" json:"show,omitempty"` // unhide the tools instead
}

// HiddenTools is the response to [HideToolsRequest].
type HiddenTools struct {
	Receipt
	Tools     int      `cbor:"10,keyasint,omitempty" json:"tools"`               // number of matching tools, which are now hidden or unhidden
	Unmatched []string `cbor:"11,keyasint,omitempty" json:"unmatched,omitempty"` // names that match no tool yet; they are stored in case the tool appears
}

func (*ToolsRequest) op() Op     { return OpTools }
func (*HideToolsRequest) op() Op { return OpHideTools }

func (*ToolsRequest) About() Resource     { return some(record.PatternTool) }
func (*HideToolsRequest) About() Resource { return some(record.PatternTool) }

// Tools lists tools, including hidden tools.
func (c *Client) Tools(ctx context.Context, r *ToolsRequest) (Page[Tool], Info, error) {
	return call[Page[Tool]](ctx, c, r)
}

// HideTools hides or unhides tools.
func (c *Client) HideTools(ctx context.Context, r *HideToolsRequest) (HiddenTools, Info, error) {
	return call[HiddenTools](ctx, c, r)
}
