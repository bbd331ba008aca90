package seal

import (
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/rand"
	"crypto/sha256"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// kitInfo is the HPKE info string, which binds exported secrets to this use.
const kitInfo = "mcpraft kit 1"

// kitKEM returns DHKEM(P-256, HKDF-SHA-256) from RFC 9180.
func kitKEM() hpke.KEM { return hpke.DHKEM(ecdh.P256()) }

// A PublicKit is the half of a recovery kit that is stored on nodes. It can seal but not open.
type PublicKit struct {
	id      KeyID
	created time.Time
	key     hpke.PublicKey
}

// ID returns the kit's ID, which is the same for both halves.
func (p PublicKit) ID() KeyID { return p.id }

// Created returns the creation time of the kit in UTC, truncated to the second.
func (p PublicKit) Created() time.Time { return p.created }

func newPublicKit(key hpke.PublicKey, created time.Time) PublicKit {
	sum := sha256.Sum256(append([]byte(kitInfo+" "), key.Bytes()...))
	return PublicKit{id: KeyID(sum[:8]), created: created.UTC().Truncate(time.Second), key: key}
}

// envelope returns a new envelope with a secret exported from HPKE. HPKE's Seal is not used because
// GODEBUG=fips140=only disallows it.
func (p PublicKit) envelope() (envelope, error) {
	encapsulated, sender, err := hpke.NewSender(p.key, hpke.HKDFSHA256(), hpke.ExportOnly(), []byte(kitInfo))
	if err != nil {
		return envelope{}, err
	}
	key, err := exportedKey(sender.Export("", keyBytes))
	return envelope{key, encapsulated}, err
}

func exportedKey(secret []byte, err error) (Key, error) {
	if err != nil {
		return Key{}, err
	}
	return newKey(AESGCM, time.Time{}, [keyBytes]byte(secret))
}

// A Kit is the secret half of a recovery kit. It opens everything sealed for its public half,
// including data sealed after the kit was stored offline. It prints as its ID.
type Kit struct {
	public PublicKit
	seed   func() []byte // a func, so that no fmt verb can print it
}

// NewKit generates a recovery kit.
func NewKit() (*Kit, error) {
	seed := make([]byte, keyBytes)
	rand.Read(seed)
	return newKit(seed, time.Now())
}

func newKit(seed []byte, created time.Time) (*Kit, error) {
	private, err := kitKEM().DeriveKeyPair(seed)
	if err != nil {
		return nil, err
	}
	return &Kit{newPublicKit(private.PublicKey(), created), func() []byte { return seed }}, nil
}

// Public returns the public half, which is stored on nodes.
func (k *Kit) Public() PublicKit { return k.public }

func (k *Kit) String() string { return "kit " + k.public.id.String() }

func (k *Kit) open(encapsulated []byte) (Key, error) {
	private, err := kitKEM().DeriveKeyPair(k.seed())
	if err != nil {
		return Key{}, err
	}
	r, err := hpke.NewRecipient(encapsulated, private, hpke.HKDFSHA256(), hpke.ExportOnly(), []byte(kitInfo))
	if err != nil {
		return Key{}, fault.New(fault.Integrity, "the data sealed for %v is damaged: %v", k, err)
	}
	return exportedKey(r.Export("", keyBytes))
}
