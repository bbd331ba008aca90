package adminapi

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Definition is an upstream's definition of a tool, resource, resource template or prompt, with
// its review state.
type Definition struct {
	Kind   string `cbor:"1,keyasint" json:"kind" enum:"tool,resource,template,prompt,skill"` // tool, resource, template or prompt
	Name   string `cbor:"2,keyasint" json:"name"`                                            // the upstream's own name, URI or URI template
	Public string `cbor:"3,keyasint" json:"public"`                                          // the name at /mcp

	// SHA-256 hash of `now`. It changes whenever the definition changes.
	Hash string `cbor:"4,keyasint" json:"hash"`

	State string `cbor:"5,keyasint" json:"state" enum:"new,changed,approved,rejected"` // new, changed, approved or rejected
	Held  bool   `cbor:"6,keyasint,omitempty" json:"held,omitempty"`                   // clients can neither see nor use the item

	// The current definition as a model reads it, in canonical JSON (RFC 8785).
	Now json.RawMessage `cbor:"7,keyasint" json:"now" schema:"object"`

	Before json.RawMessage `cbor:"8,keyasint,omitempty" json:"before,omitempty" schema:"object"` // the last approved definition with this name, if any
}

// DefinitionsRequest lists the definitions of an upstream that need review: those that are new,
// changed since their approval, or rejected.
type DefinitionsRequest struct {
	ReadOptions
	Alias string `cbor:"10,keyasint" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
	After string `cbor:"11,keyasint,omitempty" query:"after"`                                             // the `next` value from the previous page
	Limit uint64 `cbor:"12,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
	All   bool   `cbor:"13,keyasint,omitempty" query:"all"`                                               // include approved definitions
}

// JudgeRequest approves and rejects definitions of an upstream. If the upstream no longer lists one
// of them because it changed again, the request fails with [CodePreconditionFailed] and changes
// nothing. The request accepts neither IfMatch nor an IdempotencyKey, because the hashes identify
// exact content and the operation is idempotent.
type JudgeRequest struct {
	WriteOptions
	Alias     string `cbor:"10,keyasint" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
	JudgeSpec `body:"json"`
}

// A JudgeSpec is the body of [JudgeRequest]. It identifies 1 to 1000 definitions by hash, or sets Forget.
type JudgeSpec struct {
	Approve []string `cbor:"11,keyasint,omitempty" json:"approve,omitempty" schema:"pattern=^[0-9a-f]{64}$"` // definitions that clients are allowed to use
	Reject  []string `cbor:"12,keyasint,omitempty" json:"reject,omitempty" schema:"pattern=^[0-9a-f]{64}$"`  // definitions to withhold, regardless of the upstream's Pin

	// Forget deletes the review instead, also if the upstream has been removed. The upstream's current or next
	// list then counts as its first.
	Forget bool `cbor:"13,keyasint,omitempty" json:"forget,omitempty"`
}

func (r *DefinitionsRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }
func (r *JudgeRequest) About() Resource       { return one(record.PatternUpstream, r.Alias) }
