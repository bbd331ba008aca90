package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A VirtualSpec defines a virtual server: an MCP server at /servers/{name}/mcp that is composed of
// items from upstreams.
type VirtualSpec struct {
	Title        string        `cbor:"11,keyasint,omitempty" json:"title,omitempty"`        // at most 256 bytes
	Instructions string        `cbor:"12,keyasint,omitempty" json:"instructions,omitempty"` // for models, at most 8 KiB; "" means the upstreams' instructions
	Items        []VirtualItem `cbor:"13,keyasint,omitempty" json:"items"`                  // at most 1000; names are assigned in this order
}

// A VirtualItem selects one item, or all items that match a pattern, for a virtual server. Unset
// fields keep the upstream's values.
type VirtualItem struct {
	Of          string `cbor:"1,keyasint" json:"of"`                              // a pattern such as tool/crm/search_* or prompt/crm/greeting; requests can also use a tool name at /mcp, such as crm__search_*
	As          string `cbor:"2,keyasint,omitempty" json:"as,omitempty"`          // new name of a tool or prompt; up to 50 characters from a-z, A-Z, 0-9, _ and -
	Title       string `cbor:"3,keyasint,omitempty" json:"title,omitempty"`       // at most 256 bytes
	Description string `cbor:"4,keyasint,omitempty" json:"description,omitempty"` // at most 8 KiB
	Pinned      bool   `cbor:"5,keyasint,omitempty" json:"pinned,omitempty"`      // list the tool even where other tools are found only by search; at most 20
}

// A Virtual is a stored virtual server with a summary of what its clients currently see.
type Virtual struct {
	Name string `cbor:"10,keyasint" json:"name"`
	VirtualSpec
	Created  Time   `cbor:"20,keyasint,omitempty" json:"created,omitzero"`
	Updated  Time   `cbor:"21,keyasint,omitempty" json:"updated,omitzero"`
	Revision uint64 `cbor:"22,keyasint,omitempty" json:"revision"`

	Tools     int `cbor:"23,keyasint,omitempty" json:"tools"`     // number of visible tools
	Prompts   int `cbor:"24,keyasint,omitempty" json:"prompts"`   // number of visible prompts
	Resources int `cbor:"25,keyasint,omitempty" json:"resources"` // number of visible resources and templates
	Tokens    int `cbor:"26,keyasint,omitempty" json:"tokens"`    // estimated model tokens of its tools; see Tool

	Shown []ShownItem `cbor:"27,keyasint,omitempty" json:"shown,omitempty"` // the visible items, up to 256 KiB; omitted in lists
	Left  []LeftItem  `cbor:"28,keyasint,omitempty" json:"left,omitempty"`  // items that are partly or wholly unavailable; omitted in lists

	ClientWarnings []string `cbor:"29,keyasint,omitempty" json:"client_warnings,omitempty"` // limits of clients that the server exceeds; omitted in lists

	Dependents Dependents `cbor:"40,keyasint,omitzero" json:"dependents,omitzero"` // omitted in lists
}

// A ShownItem is an item that is visible to the clients of a virtual server.
type ShownItem struct {
	Kind   string `cbor:"1,keyasint" json:"kind"`   // tool, prompt, resource or template
	Name   string `cbor:"2,keyasint" json:"name"`   // the name that clients use
	Server string `cbor:"3,keyasint" json:"server"` // alias of the upstream
	Own    string `cbor:"4,keyasint" json:"own"`    // name or URI at the upstream
}

// A LeftItem explains why some or all matches of a [VirtualItem] are not visible to clients.
type LeftItem struct {
	Item int    `cbor:"1,keyasint,omitempty" json:"item"` // 0-based index into Items
	Of   string `cbor:"2,keyasint" json:"of"`
	Why  string `cbor:"3,keyasint" json:"why"`
	Name string `cbor:"4,keyasint,omitempty" json:"name,omitempty"` // upstream name of the excluded match; "" means everything that Of matches
}

// PutVirtualRequest creates a virtual server, or replaces it if IfMatch is its current revision.
// Without IfMatch, an existing name is a conflict. It accepts upstreams and items that do not
// exist, and Virtual.Left lists them until they appear.
type PutVirtualRequest struct {
	WriteOptions
	Name         string `cbor:"10,keyasint" json:"-" path:"name"` // [a-z0-9][a-z0-9-]{0,15}; must not be the alias of an upstream
	VirtualSpec  `body:"json"`
	RequireMatch bool `cbor:"14,keyasint,omitempty" query:"require_match"` // reject a new item whose upstream does not exist, or lists no match
}

// VirtualsRequest lists virtual servers, sorted by name.
type VirtualsRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"`
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
}

// VirtualRequest reads one virtual server.
type VirtualRequest struct {
	ReadOptions
	Name string `cbor:"10,keyasint" path:"name"`
}

// RemoveVirtualRequest removes one virtual server, but not its upstreams. IfMatch is optional.
type RemoveVirtualRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name"`
}

func (*PutVirtualRequest) op() Op    { return OpPutVirtual }
func (*VirtualsRequest) op() Op      { return OpVirtuals }
func (*VirtualRequest) op() Op       { return OpVirtual }
func (*RemoveVirtualRequest) op() Op { return OpRemoveVirtual }

func (r *PutVirtualRequest) About() Resource    { return one(record.PatternVirtual, r.Name) }
func (*VirtualsRequest) About() Resource        { return some(record.PatternVirtual) }
func (r *VirtualRequest) About() Resource       { return one(record.PatternVirtual, r.Name) }
func (r *RemoveVirtualRequest) About() Resource { return one(record.PatternVirtual, r.Name) }

// PutVirtual creates or replaces a virtual server.
func (c *Client) PutVirtual(ctx context.Context, r *PutVirtualRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// Virtuals lists virtual servers.
func (c *Client) Virtuals(ctx context.Context, r *VirtualsRequest) (Page[Virtual], Info, error) {
	return call[Page[Virtual]](ctx, c, r)
}

// Virtual returns one virtual server.
func (c *Client) Virtual(ctx context.Context, r *VirtualRequest) (Virtual, Info, error) {
	return call[Virtual](ctx, c, r)
}

// RemoveVirtual removes one virtual server.
func (c *Client) RemoveVirtual(ctx context.Context, r *RemoveVirtualRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}
