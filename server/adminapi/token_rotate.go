package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A TokenRotation holds the new secret of an API token. The caller generates the secret, so that a
// lost response cannot leave the caller without it.
type TokenRotation struct {
	Secret string   `cbor:"11,keyasint" json:"secret"`                 // from crypto/rand.Text; the token becomes mcpraft_NAME_SECRET
	TTL    Duration `cbor:"12,keyasint,omitempty" json:"ttl,omitzero"` // 1s to 366 days; 0 retains the expiration time
}

// RotateTokenRequest replaces the secret of an API token and retains its settings. IfMatch is
// optional.
type RotateTokenRequest struct {
	WriteOptions
	Name          string `cbor:"10,keyasint" path:"name"`
	TokenRotation `body:"json"`
}

func (*RotateTokenRequest) op() Op            { return OpRotateToken }
func (r *RotateTokenRequest) About() Resource { return one(record.PatternToken, r.Name) }

// RotateToken replaces the secret of an API token.
func (c *Client) RotateToken(ctx context.Context, r *RotateTokenRequest) (Token, Info, error) {
	return call[Token](ctx, c, r)
}

// AdoptTokenRequest makes the bootstrap token the only creator of an API token, which retains its secret and
// settings. Only the bootstrap token can send it. IfMatch is optional.
type AdoptTokenRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name"`
}

func (*AdoptTokenRequest) op() Op            { return OpAdoptToken }
func (r *AdoptTokenRequest) About() Resource { return one(record.PatternToken, r.Name) }

// AdoptToken makes the bootstrap token the only creator of an API token.
func (c *Client) AdoptToken(ctx context.Context, r *AdoptTokenRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}
