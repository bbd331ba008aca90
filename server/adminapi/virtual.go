package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// A VirtualSpec defines a virtual server: an MCP server at /servers/{name}/mcp that is composed of
// items from upstreams.
type VirtualSpec struct {
	// The display name that clients see.
	//
	// At most 256 bytes.
	Title string `cbor:"11,keyasint,omitempty" json:"title,omitempty" title:"Title" impact:"known"`

	// Text for models; empty means the instructions of the source servers.
	//
	// At most 8 KiB.
	Instructions string `cbor:"12,keyasint,omitempty" json:"instructions,omitempty" title:"Instructions" impact:"known"`

	// The tools, prompts and resources to include.
	//
	// Names are assigned in this order.
	Items []VirtualItem `cbor:"13,keyasint,omitempty" json:"items" title:"Items" schema:"maxItems=1000" impact:"known"`
}

// A VirtualItem selects one item, or all items that match a pattern, for a virtual server. Unset
// fields keep the upstream's values.
type VirtualItem struct {
	// A pattern such as tool/crm/search_* or prompt/crm/greeting.
	//
	// KIND/SERVER/NAME, using the upstream's own names, such as `tool/crm/search_*`, `prompt/crm/greeting`,
	// `resource/files/file:///srv/docs/*` or `tool/*/delete_*`. For prompts and resources, a wildcard ends the
	// name or replaces the server. For tools, wildcards can be anywhere, and `tool/crm__search_*` also matches
	// listed names. A request can omit `tool/` from that form.
	Of string `cbor:"1,keyasint" json:"of" title:"Source"`

	// Empty keeps the name.
	//
	// The name of a tool or prompt on the virtual server: up to 50 characters from a-z, A-Z, 0-9, _ and -.
	As string `cbor:"2,keyasint,omitempty" json:"as,omitempty" title:"Rename to" schema:"pattern=^[a-zA-Z0-9_-]{1,50}$"`

	// Empty keeps the title.
	//
	// At most 256 bytes.
	Title string `cbor:"3,keyasint,omitempty" json:"title,omitempty" title:"Title"`

	// Empty keeps the description.
	//
	// At most 8 KiB.
	Description string `cbor:"4,keyasint,omitempty" json:"description,omitempty" title:"Description"`

	// List the tool even where clients find other tools only by search.
	//
	// At most 20 tools can be pinned.
	Pinned bool `cbor:"5,keyasint,omitempty" json:"pinned,omitempty" title:"Always list"`
}

// A Virtual is a stored virtual server with a summary of what its clients currently see.
type Virtual struct {
	Name string `cbor:"10,keyasint" json:"name"`
	VirtualSpec
	Created  Time   `cbor:"20,keyasint,omitempty" json:"created,omitzero" schema:"required" clock:"log"`
	Updated  Time   `cbor:"21,keyasint,omitempty" json:"updated,omitzero" schema:"required" clock:"log"`
	Revision uint64 `cbor:"22,keyasint,omitempty" json:"revision"`

	Tools     int `cbor:"23,keyasint,omitempty" json:"tools"`     // number that clients currently see
	Prompts   int `cbor:"24,keyasint,omitempty" json:"prompts"`   // number that clients currently see
	Resources int `cbor:"25,keyasint,omitempty" json:"resources"` // number that clients currently see, including templates
	Tokens    int `cbor:"26,keyasint,omitempty" json:"tokens"`    // estimated model tokens of its tools; see Tool

	// The items that clients currently see, up to 256 KiB. Omitted in lists.
	Shown []ShownItem `cbor:"27,keyasint,omitempty" json:"shown,omitempty"`

	// Items that are partly or entirely omitted from what clients see. Omitted in lists.
	Left []LeftItem `cbor:"28,keyasint,omitempty" json:"left,omitempty"`

	ClientWarnings []string `cbor:"29,keyasint,omitempty" json:"client_warnings,omitempty"` // limits of clients that the server exceeds; omitted in lists

	Dependents Dependents `cbor:"40,keyasint,omitzero" json:"dependents,omitzero"` // omitted in lists
}

// A ShownItem is an item that is visible to the clients of a virtual server.
type ShownItem struct {
	Kind   string `cbor:"1,keyasint" json:"kind" enum:"tool,prompt,resource,template,skill"` // tool, prompt, resource or template
	Name   string `cbor:"2,keyasint" json:"name"`                                            // the name that clients of the virtual server use
	Server string `cbor:"3,keyasint" json:"server"`                                          // alias of the upstream
	Own    string `cbor:"4,keyasint" json:"own"`                                             // name or URI at the upstream
}

// A LeftItem explains why some or all matches of a [VirtualItem] are not visible to clients.
type LeftItem struct {
	Item int    `cbor:"1,keyasint,omitempty" json:"item"` // 0-based index into Items
	Of   string `cbor:"2,keyasint" json:"of"`
	Why  string `cbor:"3,keyasint" json:"why"`

	// The upstream's name for the omitted entry. Absent if everything that `of` matches is omitted.
	Name string `cbor:"4,keyasint,omitempty" json:"name,omitempty"`
}

// PutVirtualRequest creates a virtual server, or replaces it if IfMatch is its current revision.
// Without IfMatch, an existing name is a conflict. It accepts upstreams and items that do not
// exist, and Virtual.Left lists them until they appear.
type PutVirtualRequest struct {
	WriteOptions
	Name        string `cbor:"10,keyasint" json:"-" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"` // must not be the alias of an upstream
	VirtualSpec `body:"json"`

	// Reject a new item if its upstream does not exist, or lists no matching tool or prompt.
	RequireMatch bool `cbor:"14,keyasint,omitempty" query:"require_match"`
}

// VirtualsRequest lists virtual servers, sorted by name.
type VirtualsRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"`                                             // start after this name
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// VirtualRequest reads one virtual server.
type VirtualRequest struct {
	ReadOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
}

// RemoveVirtualRequest removes one virtual server, but not its upstreams. IfMatch is optional.
type RemoveVirtualRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
}

func (r *PutVirtualRequest) About() Resource    { return one(record.PatternVirtual, r.Name) }
func (*VirtualsRequest) About() Resource        { return some(record.PatternVirtual) }
func (r *VirtualRequest) About() Resource       { return one(record.PatternVirtual, r.Name) }
func (r *RemoveVirtualRequest) About() Resource { return one(record.PatternVirtual, r.Name) }
