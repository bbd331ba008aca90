package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// An Entry is a registry entry. It maps a type and key to a location.
type Entry struct {
	Type      string            `cbor:"1,keyasint" json:"type"` // resource, tool, session, prompt or template
	Key       string            `cbor:"2,keyasint" json:"key"`
	Metadata  map[string]string `cbor:"3,keyasint,omitempty" json:"metadata,omitempty"`
	OwnerNode string            `cbor:"4,keyasint,omitempty" json:"owner_node,omitempty"`
	Location  string            `cbor:"5,keyasint,omitempty" json:"location,omitempty"`
	Created   Time              `cbor:"6,keyasint,omitempty" json:"created,omitzero"`
	Updated   Time              `cbor:"7,keyasint,omitempty" json:"updated,omitzero"`
	Revision  uint64            `cbor:"8,keyasint,omitempty" json:"revision"`
	Principal Principal         `cbor:"9,keyasint" json:"principal"` // the caller who registered it
}

// An EntrySpec holds the writable fields of a registry entry.
type EntrySpec struct {
	Metadata  map[string]string `cbor:"12,keyasint,omitempty" json:"metadata,omitempty"`   // at most 64 pairs, 64 KiB
	OwnerNode string            `cbor:"13,keyasint,omitempty" json:"owner_node,omitempty"` // empty if not bound to a node
	Location  string            `cbor:"14,keyasint,omitempty" json:"location,omitempty"`   // at most 2048 bytes
}

// RegisterRequest creates an entry, or replaces it if IfMatch is its current revision. Without
// IfMatch, an existing entry is a conflict.
type RegisterRequest struct {
	WriteOptions
	Type      string `cbor:"10,keyasint" json:"-" path:"type"`
	Key       string `cbor:"11,keyasint" json:"-" path:"key"` // 1 to 512 bytes
	EntrySpec `body:"json"`
}

// UnregisterRequest removes an entry. IfMatch is optional.
type UnregisterRequest struct {
	WriteOptions
	Type string `cbor:"10,keyasint" path:"type"`
	Key  string `cbor:"11,keyasint" path:"key"`
}

// WhereIsRequest reads one entry.
type WhereIsRequest struct {
	ReadOptions
	Type string `cbor:"10,keyasint" path:"type"`
	Key  string `cbor:"11,keyasint" path:"key"`
}

// EntriesRequest lists the entries of one type, sorted by key. Set at most one of Page and After.
// Page is 1-based and requires a scan of all earlier pages. After starts directly after the given
// key.
type EntriesRequest struct {
	ReadOptions
	Type   string `cbor:"10,keyasint" path:"type"`
	Prefix string `cbor:"11,keyasint,omitempty" query:"prefix"`
	After  string `cbor:"12,keyasint,omitempty" query:"after"`
	Page   uint64 `cbor:"13,keyasint,omitempty" query:"page"`  // (Page-1) × Limit must be at most 100,000
	Limit  uint64 `cbor:"14,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
}

func (*RegisterRequest) op() Op   { return OpRegister }
func (*UnregisterRequest) op() Op { return OpUnregister }
func (*WhereIsRequest) op() Op    { return OpWhereIs }
func (*EntriesRequest) op() Op    { return OpEntries }

func (r *RegisterRequest) About() Resource   { return one(record.PatternEntry, r.Type, r.Key) }
func (r *UnregisterRequest) About() Resource { return one(record.PatternEntry, r.Type, r.Key) }
func (r *WhereIsRequest) About() Resource    { return one(record.PatternEntry, r.Type, r.Key) }
func (r *EntriesRequest) About() Resource    { return some(record.PatternEntry, r.Type) }

// Register creates or replaces an entry.
func (c *Client) Register(ctx context.Context, r *RegisterRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// Unregister removes an entry.
func (c *Client) Unregister(ctx context.Context, r *UnregisterRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// WhereIs returns one entry. Live sessions appear under the type "session".
func (c *Client) WhereIs(ctx context.Context, r *WhereIsRequest) (Entry, Info, error) {
	return call[Entry](ctx, c, r)
}

// Entries lists entries of one type.
func (c *Client) Entries(ctx context.Context, r *EntriesRequest) (Page[Entry], Info, error) {
	return call[Page[Entry]](ctx, c, r)
}
