package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// OverrideToolsRequest adds an override to an upstream, in place of its override for the same tools. It does
// not accept an IdempotencyKey. IfMatch is a revision of the upstream.
type OverrideToolsRequest struct {
	WriteOptions
	OverrideToolsSpec `body:"json"`
}

// An OverrideToolsSpec is the body of [OverrideToolsRequest].
type OverrideToolsSpec struct {
	Tools  string                     `cbor:"10,keyasint" json:"tools"`                       // a pattern or a name at /mcp, of one upstream, such as crm__*
	Except []string                   `cbor:"11,keyasint,omitempty" json:"except,omitempty"`  // names or patterns in the same form
	Set    map[string]record.JSONText `cbor:"12,keyasint,omitempty" json:"set,omitempty"`     // the JSON value of each fixed argument
	Hint   string                     `cbor:"13,keyasint,omitempty" json:"hint,omitempty"`    // read_only applies to the tools that are listed now
	Remove bool                       `cbor:"14,keyasint,omitempty" json:"remove,omitempty"`  // remove the override instead
	DryRun bool                       `cbor:"15,keyasint,omitempty" json:"dry_run,omitempty"` // report the effect, and store nothing
}

// OverriddenTools is the response to [OverrideToolsRequest].
type OverriddenTools struct {
	Receipt
	Server    string                `cbor:"10,keyasint" json:"server"`
	Tools     int                   `cbor:"11,keyasint,omitempty" json:"tools"`              // the number of listed tools that the request selects
	Overrides []record.ToolOverride `cbor:"12,keyasint" json:"overrides"`                    // all rules of the upstream, after the change
	Removed   []record.ToolOverride `cbor:"13,keyasint,omitempty" json:"removed,omitempty"`  // the rules that the change replaces or removes
	Withheld  []WithheldTool        `cbor:"14,keyasint,omitempty" json:"withheld,omitempty"` // the tools that clients lose through the change
	Lifted    []string              `cbor:"15,keyasint,omitempty" json:"lifted,omitempty"`   // the restrictions of replaced rules that the request omits
}

// A WithheldTool is a tool that clients cannot use, because an override cannot confine it.
type WithheldTool struct {
	Name   string `cbor:"1,keyasint" json:"name"` // name at /mcp
	Reason string `cbor:"2,keyasint" json:"reason"`
}

func (*OverrideToolsRequest) About() Resource { return some(record.PatternTool) }
