package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// An Entry is a registry entry. It maps a type and key to a location.
type Entry struct {
	Type      string    `cbor:"1,keyasint" json:"type"` // resource, tool, session, prompt or template
	Key       string    `cbor:"2,keyasint" json:"key"`
	Metadata  Metadata  `cbor:"3,keyasint,omitempty" json:"metadata,omitempty"`
	OwnerNode string    `cbor:"4,keyasint,omitempty" json:"owner_node,omitempty"`
	Location  string    `cbor:"5,keyasint,omitempty" json:"location,omitempty"`
	Created   Time      `cbor:"6,keyasint,omitempty" json:"created,omitzero" clock:"log"`
	Updated   Time      `cbor:"7,keyasint,omitempty" json:"updated,omitzero" clock:"log"`
	Revision  uint64    `cbor:"8,keyasint,omitempty" json:"revision"`
	Principal Principal `cbor:"9,keyasint" json:"principal"` // the caller who registered it
}

// An EntrySpec holds the writable fields of a registry entry.
type EntrySpec struct {
	Metadata  Metadata `cbor:"12,keyasint,omitempty" json:"metadata,omitempty"`                         // at most 64 pairs, 64 KiB
	OwnerNode string   `cbor:"13,keyasint,omitempty" json:"owner_node,omitempty"`                       // empty if not bound to a node
	Location  string   `cbor:"14,keyasint,omitempty" json:"location,omitempty" schema:"maxLength=2048"` // at most 2048 bytes
}

// RegisterRequest creates an entry, or replaces it if IfMatch is its current revision. Without
// IfMatch, an existing entry is a conflict.
type RegisterRequest struct {
	WriteOptions
	Type string `cbor:"10,keyasint" json:"-" path:"type" enum:"resource,tool,session,prompt,template"`

	// 1 to 512 bytes. Slashes can be literal or encoded as %2F. Empty, `.` and `..` segments must be
	// percent-encoded.
	Key string `cbor:"11,keyasint" json:"-" path:"key"`

	EntrySpec `body:"json"`
}

// UnregisterRequest removes an entry. IfMatch is optional.
type UnregisterRequest struct {
	WriteOptions
	Type string `cbor:"10,keyasint" path:"type" enum:"resource,tool,session,prompt,template"`

	// 1 to 512 bytes. Slashes can be literal or encoded as %2F. Empty, `.` and `..` segments must be
	// percent-encoded.
	Key string `cbor:"11,keyasint" path:"key"`
}

// WhereIsRequest reads one entry.
type WhereIsRequest struct {
	ReadOptions
	Type string `cbor:"10,keyasint" path:"type" enum:"resource,tool,session,prompt,template"`

	// 1 to 512 bytes. Slashes can be literal or encoded as %2F. Empty, `.` and `..` segments must be
	// percent-encoded.
	Key string `cbor:"11,keyasint" path:"key"`
}

// EntriesRequest lists the entries of one type, sorted by key. Set at most one of Page and After.
// Page is 1-based and requires a scan of all earlier pages. After starts directly after the given
// key.
type EntriesRequest struct {
	ReadOptions
	Type   string `cbor:"10,keyasint" path:"type" enum:"resource,tool,session,prompt,template"`
	Prefix string `cbor:"11,keyasint,omitempty" query:"prefix"` // return only keys with this prefix

	// Start after this key. Pass `next` from the previous page. Cannot be combined with `page`.
	After string `cbor:"12,keyasint,omitempty" query:"after"`

	// Page number, starting at 1. The node scans all earlier pages, and skips at most 100,000 entries.
	Page uint64 `cbor:"13,keyasint,omitempty" query:"page" schema:"minimum=1"`

	Limit uint64 `cbor:"14,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

func (r *RegisterRequest) About() Resource   { return one(record.PatternEntry, r.Type, r.Key) }
func (r *UnregisterRequest) About() Resource { return one(record.PatternEntry, r.Type, r.Key) }
func (r *WhereIsRequest) About() Resource    { return one(record.PatternEntry, r.Type, r.Key) }
func (r *EntriesRequest) About() Resource    { return some(record.PatternEntry, r.Type) }
