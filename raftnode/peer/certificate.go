package peer

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// Validity periods of the certificates that this package creates.
const (
	CAValidity   = 10 * 365 * 24 * time.Hour
	CertValidity = 365 * 24 * time.Hour

	clockSkew = 5 * time.Minute // certificates are backdated by this much
)

// A Pair is a PEM-encoded certificate and its private key.
type Pair struct {
	Cert []byte
	Key  []byte // PKCS #8
}

// Write writes the certificate as world-readable and the key as readable only by its owner. Each
// file is replaced atomically. If replace is false and either file exists, Write returns Conflict
// and writes nothing.
func (p Pair) Write(certFile, keyFile string, replace bool) error {
	for _, name := range []string{certFile, keyFile} {
		if _, err := os.Lstat(name); err == nil && !replace {
			return fault.New(fault.Conflict, "%s already exists", name).WithHint("move it aside, or choose another path")
		}
	}
	// Write the key first, because a certificate is useless without it. A node that reloads between
	// the two writes keeps its current pair.
	if err := durable.Replace(keyFile, p.Key, durable.Options{Mode: 0o600}); err != nil {
		return err
	}
	return durable.Replace(certFile, p.Cert, durable.Options{Mode: 0o644})
}

// A CA signs the node certificates of one cluster. Its key should not be stored on any node. Only
// `mcpraft cluster cert issue` and `mcpraft dev` need it.
type CA struct {
	cluster string
	cert    *x509.Certificate
	key     crypto.Signer
	pair    Pair
}

// MakeCA creates a CA for the named cluster, valid for CAValidity. Its key is ECDSA P-256, which
// FIPS 140-3 allows.
func MakeCA(cluster string) (*CA, error) {
	if err := clusterNameError(cluster); err != nil {
		return nil, fault.New(fault.Invalid, "%s", err)
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{cluster}, CommonName: caName(cluster)},
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	pair, err := sign(template, template, key, key, CAValidity)
	if err != nil {
		return nil, err
	}
	return ParseCA(pair)
}

func caName(cluster string) string { return "mcpraft CA of " + cluster }

// ParseCA parses a CA created by MakeCA.
func ParseCA(p Pair) (*CA, error) {
	loaded, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		return nil, fault.New(fault.Invalid, "invalid CA certificate or key: %v", err)
	}
	cert, key := loaded.Leaf, loaded.PrivateKey
	signer, ok := key.(crypto.Signer)
	if !ok || !cert.IsCA || len(cert.Subject.Organization) != 1 || clusterNameError(cert.Subject.Organization[0]) != nil {
		return nil, fault.New(fault.Invalid, "certificate %q is not a cluster CA", cert.Subject).
			WithStep(fault.StepReplaceCA).
			WithHint("use the files created by `mcpraft cluster cert init`")
	}
	return &CA{cluster: cert.Subject.Organization[0], cert: cert, key: signer, pair: p}, nil
}

// LoadCA reads a CA from the files that Pair.Write wrote.
func LoadCA(certFile, keyFile string) (*CA, error) {
	cert, key, err := savedfile.PairText(certFile, keyFile)
	if err != nil {
		return nil, fileError(err)
	}
	return ParseCA(Pair{Cert: cert, Key: key})
}

// Cluster returns the name of the cluster that ca signs for.
func (ca *CA) Cluster() string { return ca.cluster }

// Pair returns the CA's certificate and key. Nodes use its Cert as their CA file.
func (ca *CA) Pair() Pair { return ca.pair }

// Issue creates a key and a certificate for a node. hosts lists DNS names or IP addresses to
// include for other programs. Nodes check only the URI name, so a node can change its address. A
// validity of 0 means CertValidity. The certificate never outlives the CA.
func (ca *CA) Issue(node string, hosts []string, validity time.Duration) (Pair, error) {
	if err := record.ValidNode(node); err != nil {
		return Pair{}, err
	}
	if validity < 0 {
		return Pair{}, fault.New(fault.Invalid, "invalid certificate validity %v: must not be negative", validity)
	}
	if validity == 0 {
		validity = CertValidity
	}
	name := Name{Cluster: ca.cluster, Node: node}
	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{ca.cluster}, CommonName: node},
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
		URIs:                  []*url.URL{name.URI()},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Pair{}, err
	}
	return sign(template, ca.cert, key, ca.key, min(validity, time.Until(ca.cert.NotAfter)))
}

// sign sets the validity period and serial number of template and signs it.
func sign(template, parent *x509.Certificate, key, signer crypto.Signer, validity time.Duration) (Pair, error) {
	now := time.Now()
	template.NotBefore = now.Add(-clockSkew)
	template.NotAfter = now.Add(validity)
	// CreateCertificate generates a serial number if the template has none.
	cert, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		return Pair{}, fault.New(fault.Invalid, "certificate of %s: %w", template.Subject.CommonName, err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Pair{}, err
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
	}, nil
}

// nameOf returns the node name in cert, which must have exactly one.
func nameOf(cert *x509.Certificate) (Name, error) {
	var names []*url.URL
	for _, u := range cert.URIs {
		if u.Scheme == nameScheme {
			names = append(names, u)
		}
	}
	if len(names) != 1 {
		return Name{}, fmt.Errorf("certificate %q has %d names of the form %s://CLUSTER/NODE, expected one", cert.Subject, len(names), nameScheme)
	}
	return parseName(names[0])
}

// verify verifies a chain, leaf first, against roots and returns the leaf's name. For an expired
// but properly signed certificate it returns the name along with the error.
func verify(chain []*x509.Certificate, roots *x509.CertPool, use x509.ExtKeyUsage, now time.Time) (Name, error) {
	leaf := chain[0]
	o := x509.VerifyOptions{
		Roots:         roots,
		Intermediates: x509.NewCertPool(),
		KeyUsages:     []x509.ExtKeyUsage{use},
		CurrentTime:   now,
	}
	for _, cert := range chain[1:] {
		o.Intermediates.AddCert(cert)
	}
	_, err := leaf.Verify(o)
	if err == nil {
		return nameWhenValid(leaf, now)
	}
	// If the chain verifies at a time within the leaf's validity period, only the time is wrong.
	o.CurrentTime = clamp(now, leaf.NotBefore, leaf.NotAfter)
	if _, err := leaf.Verify(o); err == nil {
		return nameWhenValid(leaf, now)
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired && invalid.Cert.IsCA {
		return Name{}, reject(ReasonCertExpired, fault.Unauthenticated, "CA certificate %q is valid from %s to %s only",
			invalid.Cert.Subject.CommonName, day(invalid.Cert.NotBefore), day(invalid.Cert.NotAfter)).
			WithStep(fault.StepReplaceCA).
			WithHint("create a new CA with `mcpraft cluster cert init`, and add it to the CA file of every node before using it")
	}
	return Name{}, reject(ReasonCertUntrusted, fault.Unauthenticated, "certificate %q is not signed by a CA that this node trusts", leaf.Subject.CommonName).
		WithStep(fault.StepReplaceCA).
		WithHint("issue it with the CA of this cluster, or add its CA to the CA file of every node")
}

func nameWhenValid(leaf *x509.Certificate, now time.Time) (Name, error) {
	name, err := nameOf(leaf)
	switch {
	case err != nil:
		return Name{}, reject(ReasonCertName, fault.Unauthenticated, "%s", err).
			WithStep(fault.StepRenewCertificate).
			WithHint("issue it with `mcpraft cluster cert issue`")
	case now.After(leaf.NotAfter):
		return name, reject(ReasonCertExpired, fault.Unauthenticated, "certificate of %s expired on %s", name.Node, day(leaf.NotAfter)).
			WithStep(fault.StepRenewCertificate).
			WithHint("issue a new certificate with `mcpraft cluster cert issue %s --replace`", name.Node)
	case now.Before(leaf.NotBefore):
		return name, reject(ReasonCertExpired, fault.Unauthenticated, "certificate of %s is not valid before %s; the current time is %s",
			name.Node, leaf.NotBefore.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339)).
			WithHint("compare the clocks of the nodes")
	}
	return name, nil
}

func clamp(t, from, to time.Time) time.Time {
	if t.Before(from) {
		return from
	}
	if t.After(to) {
		return to
	}
	return t
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }
