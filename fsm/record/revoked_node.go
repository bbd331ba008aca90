package record

// A RevokedNode revokes every peer certificate of a node whose validity starts at or before Cutoff.
// The node's name can be used again with a later certificate.
type RevokedNode struct {
	Node   string  `cbor:"1,keyasint" merge:"merged"`
	Cutoff LogTime `cbor:"2,keyasint" merge:"merged"`
}
