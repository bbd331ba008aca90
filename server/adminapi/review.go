package adminapi

import (
	"context"
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Definition is an upstream's definition of a tool, resource, resource template or prompt, with
// its review state.
type Definition struct {
	Kind   string          `cbor:"1,keyasint" json:"kind"` // tool, resource, template or prompt
	Name   string          `cbor:"2,keyasint" json:"name"` // name, URI or URI template at the upstream
	Public string          `cbor:"3,keyasint" json:"public"`
	Hash   string          `cbor:"4,keyasint" json:"hash"`                       // SHA-256 of Now
	State  string          `cbor:"5,keyasint" json:"state"`                      // new, changed, approved or rejected
	Held   bool            `cbor:"6,keyasint,omitempty" json:"held,omitempty"`   // clients can neither see nor use the item
	Now    json.RawMessage `cbor:"7,keyasint" json:"now"`                        // the part of the definition that a model reads, as canonical JSON
	Before json.RawMessage `cbor:"8,keyasint,omitempty" json:"before,omitempty"` // the last approved definition with this name, if any
}

// DefinitionsRequest lists the definitions of an upstream that need review: those that are new,
// changed since their approval, or rejected.
type DefinitionsRequest struct {
	ReadOptions
	Alias string `cbor:"10,keyasint" path:"alias"`
	After string `cbor:"11,keyasint,omitempty" query:"after"`
	Limit uint64 `cbor:"12,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
	All   bool   `cbor:"13,keyasint,omitempty" query:"all"`   // include approved definitions
}

// JudgeRequest approves and rejects definitions of an upstream. If the upstream no longer lists one
// of them because it changed again, the request fails with [CodePreconditionFailed] and changes
// nothing. The request accepts neither IfMatch nor an IdempotencyKey, because the hashes identify
// exact content and the operation is idempotent.
type JudgeRequest struct {
	WriteOptions
	Alias     string `cbor:"10,keyasint" path:"alias"`
	JudgeSpec `body:"json"`
}

// A JudgeSpec is the body of [JudgeRequest]. It identifies 1 to 1000 definitions by hash.
type JudgeSpec struct {
	Approve []string `cbor:"11,keyasint,omitempty" json:"approve,omitempty"` // definitions that clients are allowed to use
	Reject  []string `cbor:"12,keyasint,omitempty" json:"reject,omitempty"`  // definitions to withhold, regardless of the upstream's Pin
}

func (*DefinitionsRequest) op() Op { return OpDefinitions }
func (*JudgeRequest) op() Op       { return OpJudge }

func (r *DefinitionsRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
func (r *JudgeRequest) About() Resource       { return one(record.PatternUpstream, r.Alias) }

// Definitions lists the definitions of an upstream that need review.
func (c *Client) Definitions(ctx context.Context, r *DefinitionsRequest) (Page[Definition], Info, error) {
	return call[Page[Definition]](ctx, c, r)
}

// Judge approves and rejects definitions.
func (c *Client) Judge(ctx context.Context, r *JudgeRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}
