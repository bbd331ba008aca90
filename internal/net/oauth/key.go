package oauth

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// MaxKeyBytes is the maximum size of the text of a private key, with its certificates.
const MaxKeyBytes = 16 << 10

const minRSABits = 2048

var errNoKey = errors.New("the key must be a private key in PEM or JWK format, not a public key or a certificate; " +
	"to create a key, run: openssl genpkey -algorithm RSA -out FILE")

// A Key is a client's private key.
type Key struct {
	Certificate *x509.Certificate // nil without a certificate

	signer crypto.Signer
	method jwt.SigningMethod
	id     string // the JWK's kid
	fixed  bool   // the JWK names the algorithm
}

// ParseKey parses a private key in PEM or JWK format, with an optional certificate. Its errors include
// the fix, and never quote text.
func ParseKey(text string) (*Key, error) {
	parse := parsePEM
	text = strings.Trim(savedfile.Trim(text), "\ufeff\u200b \t\n") // a stored key is exactly what an API client has sent
	if strings.HasPrefix(text, "{") {
		parse = parseJWK
	}
	parts, err := parse(text)
	if err != nil {
		return nil, err
	}
	k := &Key{id: parts.id, fixed: parts.algorithm != ""}
	var algorithms []string // the first is the default
	switch key := parts.key.(type) {
	case *rsa.PrivateKey:
		if bits := key.N.BitLen(); bits < minRSABits {
			return nil, fmt.Errorf("the RSA key has %d bits, but must have at least %d; to create a key, run: openssl genpkey -algorithm RSA -out FILE", bits, minRSABits)
		}
		k.signer, algorithms = key, []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}
	case *ecdsa.PrivateKey:
		k.signer, algorithms = key, map[int][]string{256: {"ES256"}, 384: {"ES384"}, 521: {"ES512"}}[key.Params().BitSize]
	case ed25519.PrivateKey:
		k.signer, algorithms = key, []string{"EdDSA"}
	default:
		return nil, errNoKey
	}
	if len(algorithms) == 0 {
		return nil, errors.New("the key's curve must be P-256, P-384 or P-521")
	}
	algorithm := cmp.Or(parts.algorithm, algorithms[0])
	if !slices.Contains(algorithms, algorithm) {
		return nil, fmt.Errorf("the JWK's alg must be %s for this key", strings.Join(algorithms, ", "))
	}
	k.method = jwt.GetSigningMethod(algorithm)
	public := k.signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	if i := slices.IndexFunc(parts.certificates, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) }); i >= 0 {
		k.Certificate = parts.certificates[i]
	} else if len(parts.certificates) > 0 {
		return nil, errors.New("the certificate belongs to another key; include the certificate of this key, or no certificate")
	}
	return k, nil
}

// keyParts holds the unchecked contents of a key's text.
type keyParts struct {
	key           any
	certificates  []*x509.Certificate
	algorithm, id string
}

func parsePEM(text string) (parts keyParts, err error) {
	var rest []byte
	for line := range strings.Lines(text) { // the decoder ignores indented blocks
		rest = append(append(rest, strings.TrimSpace(line)...), '\n')
	}
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type == "CERTIFICATE":
			certificate, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return parts, errors.New("the certificate is damaged; copy it again")
			}
			parts.certificates = append(parts.certificates, certificate)
		case !strings.HasSuffix(block.Type, "PRIVATE KEY"):
		case parts.key != nil:
			return parts, errors.New("there are several private keys; remove all but one")
		case block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED"):
			return parts, errors.New("the key is encrypted; to remove the password, run: openssl pkey -in FILE -out NEW")
		case block.Type == "RSA PRIVATE KEY":
			parts.key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
		case block.Type == "EC PRIVATE KEY":
			parts.key, err = x509.ParseECPrivateKey(block.Bytes)
		default:
			parts.key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
		}
		if err != nil {
			return parts, errors.New("the key is damaged or unsupported; use an RSA, ECDSA or Ed25519 key in PKCS #8 format")
		}
	}
	return parts, nil
}

// parseJWK parses a JWK, or a set with a single key.
func parseJWK(text string) (parts keyParts, err error) {
	var set struct {
		jwkset.JWKMarshal
		Keys []jwkset.JWKMarshal `json:"keys"`
	}
	if json.Unmarshal([]byte(text), &set) != nil || len(set.Keys) > 1 {
		return parts, errors.New("the key must be valid JSON with a single JWK")
	}
	if len(set.Keys) == 1 {
		set.JWKMarshal = set.Keys[0]
	}
	jwk, err := jwkset.NewJWKFromMarshal(set.JWKMarshal, jwkset.JWKMarshalOptions{Private: true}, jwkset.JWKValidateOptions{SkipAll: true})
	if err != nil {
		return parts, errors.New("the JWK is incomplete or unsupported; export the RSA, EC or Ed25519 key again, with its private members")
	}
	return keyParts{jwk.Key(), jwk.X509().X5C, set.ALG.String(), set.KID}, nil
}
