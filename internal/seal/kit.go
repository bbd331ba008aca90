package seal

import (
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/rand"
	"crypto/sha256"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// kitInfo binds what HPKE exports to this use.
const kitInfo = "mcpraft kit 1"

// kitKEM is DHKEM(P-256, HKDF-SHA-256) of RFC 9180.
func kitKEM() hpke.KEM { return hpke.DHKEM(ecdh.P256()) }

// A PublicKit is the half of a recovery kit that nodes have: it seals and cannot open.
type PublicKit struct {
	id      KeyID
	created time.Time
	key     hpke.PublicKey
}

// ID names the kit; both halves have the same.
func (p PublicKit) ID() KeyID { return p.id }

// Created is when the kit was made, to the second, in UTC.
func (p PublicKit) Created() time.Time { return p.created }

func newPublicKit(key hpke.PublicKey, created time.Time) PublicKit {
	sum := sha256.Sum256(append([]byte(kitInfo+" "), key.Bytes()...))
	return PublicKit{id: KeyID(sum[:8]), created: created.UTC().Truncate(time.Second), key: key}
}

// envelope has a secret that HPKE exports: its own Seal is refused under GODEBUG=fips140=only.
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

// A Kit is the secret half of a recovery kit. It opens all that was sealed for its public half,
// before or after it was put into the safe. It prints as its id.
type Kit struct {
	public PublicKit
	seed   func() []byte // no verb of fmt prints what a function holds
}

// NewKit makes a recovery kit.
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

// Public is the half for the nodes.
func (k *Kit) Public() PublicKit { return k.public }

func (k *Kit) String() string { return "kit " + k.public.id.String() }

func (k *Kit) open(encapsulated []byte) (Key, error) {
	private, err := kitKEM().DeriveKeyPair(k.seed())
	if err != nil {
		return Key{}, err
	}
	r, err := hpke.NewRecipient(encapsulated, private, hpke.HKDFSHA256(), hpke.ExportOnly(), []byte(kitInfo))
	if err != nil {
		return Key{}, fault.New(fault.Integrity, "what was sealed for %v is damaged: %v", k, err)
	}
	return exportedKey(r.Export("", keyBytes))
}
