package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// A TokenRotation holds the new secret of an API token. The caller generates the secret, so that a
// lost response cannot leave the caller without it.
type TokenRotation struct {
	// Must come from a cryptographically secure random source. The token becomes mcpraft_NAME_SECRET.
	Secret string `cbor:"11,keyasint" json:"secret" schema:"pattern=^[A-Z2-7]{26}$"`

	// New lifetime from now, 1s to 366d. If absent, the expiration time is unchanged.
	TTL Duration `cbor:"12,keyasint,omitempty" json:"ttl,omitzero"`

	// Whether the new secret reaches the token's homes. If the token has homes and the caller is not its holder, the
	// rotation requires this field, and the permission upstreams.move_files on their servers.
	HandOver bool `cbor:"13,keyasint,omitempty" json:"hand_over,omitempty"`

	// The `id` of the homes to hand over, as in `Files`. They replace the token's homes, which remain stored.
	Home string `cbor:"14,keyasint,omitempty" json:"home,omitempty"`
}

// DetailHomes is the key in the details of an error that counts the homes which a new secret would reach.
const DetailHomes = "homes"

// RotateTokenRequest replaces the secret of an API token and retains its settings. IfMatch is
// optional.
type RotateTokenRequest struct {
	WriteOptions
	Name          string `cbor:"10,keyasint" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
	TokenRotation `body:"json"`
}

func (r *RotateTokenRequest) About() Resource { return one(record.PatternToken, r.Name) }

// AdoptTokenRequest makes the bootstrap token the only creator of an API token, which retains its secret and
// settings. Only the bootstrap token can send it. IfMatch is optional.
type AdoptTokenRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
}

func (r *AdoptTokenRequest) About() Resource { return one(record.PatternToken, r.Name) }
