package peer

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// Credentials holds a node's certificate and key and the CAs that it trusts. It is safe for
// concurrent use.
//
// File-based credentials are reloaded at the first handshake after a file changes. New files are
// ignored if they are unreadable, are inconsistent or name another node. The Port's log and Err
// then give the reason.
type Credentials struct {
	files *files // nil for in-memory credentials, which never change

	mu     sync.Mutex
	loaded material
	err    error        // why the last reload failed
	log    *slog.Logger // the Port's logger
}

// material is the parsed content of the credential files.
type material struct {
	cert  tls.Certificate // Leaf is set
	roots *x509.CertPool
	chain []*x509.Certificate // of cert
	cas   []*x509.Certificate // in roots
	name  Name
}

// NewCredentials returns Credentials for an in-memory pair. cas holds one or more PEM-encoded CA
// certificates. It holds several during a CA rotation.
func NewCredentials(p Pair, cas []byte) (*Credentials, error) {
	m, err := parseMaterial(p, cas)
	if err != nil {
		return nil, err
	}
	return &Credentials{loaded: m}, nil
}

// LoadCredentials loads the certificate, key and CA certificates from PEM files. An expired
// certificate is not an error here. It is reported at each handshake and by Expiry.
func LoadCredentials(certFile, keyFile, caFile string) (*Credentials, error) {
	f := &files{names: [3]string{certFile, keyFile, caFile}}
	seen, err := f.stat()
	if err != nil {
		return nil, err
	}
	m, err := f.read()
	if err != nil {
		return nil, err
	}
	f.seen = seen
	return &Credentials{files: f, loaded: m, log: slog.New(slog.DiscardHandler)}, nil
}

func (c *Credentials) logTo(log *slog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = log
}

// Name returns the name in the certificate.
func (c *Credentials) Name() Name { return c.current().name }

// Expiry returns when the certificate expires.
func (c *Credentials) Expiry() time.Time { return c.current().cert.Leaf.NotAfter }

// Certificates returns the chain and the CA certificates in use. The caller must not modify them.
func (c *Credentials) Certificates() (chain, cas []*x509.Certificate) {
	m := c.current()
	return m.chain, m.cas
}

// NeedsRenewal reports whether the certificate file expires within 30 days, or within a third of its
// lifetime if that is shorter. It returns false for in-memory credentials, which cannot be renewed.
func (c *Credentials) NeedsRenewal(now time.Time) bool {
	leaf := c.current().cert.Leaf
	return c.files != nil && leaf.NotAfter.Sub(now) < min(30*24*time.Hour, leaf.NotAfter.Sub(leaf.NotBefore)/3)
}

// Err returns why the current files could not be loaded, or nil if they are in use.
func (c *Credentials) Err() error {
	c.current()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// current reloads the files if they have changed and returns the material in use.
func (c *Credentials) current() material {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.files != nil {
		c.refresh()
	}
	return c.loaded
}

// refresh loads changed files if they are valid. Rejected files are reread on every call, because
// making a file readable changes neither its modification time nor its size.
func (c *Credentials) refresh() {
	seen, err := c.files.stat()
	if err == nil && seen == c.files.seen {
		c.err = nil
		return
	}
	var m material
	if err == nil {
		m, err = c.files.read()
	}
	if err == nil && m.name != c.loaded.name {
		err = fault.New(fault.Conflict, "%s is for node %s of cluster %s, but this is node %s of cluster %s",
			c.files.names[0], m.name.Node, m.name.Cluster, c.loaded.name.Node, c.loaded.name.Cluster)
	}
	if err == nil {
		c.files.seen, c.loaded = seen, m
		c.log.Info("reloaded the peer certificate", "file", c.files.names[0], "expires", m.cert.Leaf.NotAfter)
	} else if c.err == nil || c.err.Error() != err.Error() {
		c.log.Warn("cannot reload the peer certificate; the previous certificate stays in use", "file", c.files.names[0], "error", err)
	}
	c.err = err
}

func parseMaterial(p Pair, cas []byte) (material, error) {
	cert, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		return material{}, fault.New(fault.Invalid, "invalid node certificate or key: %v", err)
	}
	trusted, err := parseCAs(cas)
	if err != nil {
		return material{}, err
	}
	roots := x509.NewCertPool()
	for _, ca := range trusted {
		roots.AddCert(ca)
	}
	chain, err := x509.ParseCertificates(joinChain(cert))
	if err != nil {
		return material{}, fault.New(fault.Invalid, "invalid node certificate: %v", err)
	}
	// Verify at a time within the validity period. Expiry is reported later.
	at := clamp(time.Now(), cert.Leaf.NotBefore, cert.Leaf.NotAfter)
	name, err := verify(chain, roots, x509.ExtKeyUsageServerAuth, at)
	if err == nil {
		_, err = verify(chain, roots, x509.ExtKeyUsageClientAuth, at)
	}
	if err != nil {
		return material{}, err
	}
	return material{cert: cert, roots: roots, chain: chain, cas: trusted, name: name}, nil
}

func joinChain(cert tls.Certificate) []byte {
	var der []byte
	for _, c := range cert.Certificate {
		der = append(der, c...)
	}
	return der
}

func parseCAs(data []byte) (cas []*x509.Certificate, err error) {
	for {
		var block *pem.Block
		if block, data = pem.Decode(data); block == nil {
			break
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil || block.Type != "CERTIFICATE" {
			return nil, fault.New(fault.Invalid, "CA file: block %d, %q, is not a certificate", len(cas)+1, block.Type)
		}
		if !cert.IsCA {
			return nil, fault.New(fault.Invalid, "CA file: certificate %d, %q, is not a CA certificate", len(cas)+1, cert.Subject.CommonName).
				WithHint("use the ca.crt that issued the node certificates, not a node certificate")
		}
		cas = append(cas, cert)
	}
	if len(cas) == 0 {
		return nil, fault.New(fault.Invalid, "CA file contains no certificate")
	}
	return cas, nil
}

// files names the certificate, key and CA files, in that order.
type files struct {
	names [3]string
	seen  [3]version // versions in use
}

// A version identifies a file's content well enough to detect changes.
type version struct {
	modified time.Time
	size     int64
}

func (f *files) stat() (seen [3]version, err error) {
	for i, name := range f.names {
		info, err := os.Stat(name)
		if err != nil {
			return seen, err
		}
		seen[i] = version{info.ModTime(), info.Size()}
	}
	return seen, nil
}

func (f *files) read() (material, error) {
	cert, key, err := savedfile.PairText(f.names[0], f.names[1])
	if err != nil {
		return material{}, fileError(err)
	}
	cas, err := savedfile.PEM(f.names[2], savedfile.MaxPEMBytes)
	if err != nil {
		return material{}, fileError(err)
	}
	if _, err := parseCAs(cas); err != nil {
		return material{}, fmt.Errorf("%s: %w", f.names[2], err)
	}
	m, err := parseMaterial(Pair{Cert: cert, Key: key}, cas)
	if err != nil {
		return material{}, fmt.Errorf("%s: %w", f.names[0], err)
	}
	return m, nil
}

// fileError classifies an error about a file's content as Invalid. File system errors are returned
// unchanged.
func fileError(err error) error {
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return err
	}
	return fault.New(fault.Invalid, "%v", err)
}

// ALPN protocol names. The number increases with every change that the peer must be aware of.
const (
	protocolCalls = "peer/1"
	protocolRaft  = "raft/1"
)

// serverTLS returns the TLS configuration for incoming connections. The handshake requires a client
// certificate and proves that the client has its key. verifyPeer checks the chain after the
// handshake, before any data is read, because a rejection during the handshake could send only a
// TLS alert and no explanation.
func (c *Credentials) serverTLS() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{protocolCalls, protocolRaft},
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true, // a resumed session would skip the certificate
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			m := c.current()
			return &m.cert, nil
		},
	}
}

// clientTLS returns the TLS configuration for outgoing connections. The server's certificate is
// verified by its URI name instead of a host name. Verification happens during the handshake, so an
// impostor sees neither the client certificate nor the hello.
func (c *Credentials) clientTLS(protocol string, want Name) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{protocol},
		InsecureSkipVerify: true, // skips the host name check; VerifyConnection does the full verification
		VerifyConnection: func(s tls.ConnectionState) error {
			name, err := c.verifyPeer(s, x509.ExtKeyUsageServerAuth)
			if err != nil {
				return err
			}
			return matchName(name, want)
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			m := c.current()
			return &m.cert, nil
		},
	}
}

// verifyPeer verifies the peer's certificate chain and returns its name.
func (c *Credentials) verifyPeer(s tls.ConnectionState, use x509.ExtKeyUsage) (Name, error) {
	if len(s.PeerCertificates) == 0 {
		return Name{}, reject(ReasonCertUntrusted, fault.Unauthenticated, "no certificate was presented")
	}
	return verify(s.PeerCertificates, c.current().roots, use, time.Now())
}

// matchName checks a verified name against want. An empty want.Node matches any node of the
// cluster.
func matchName(got, want Name) error {
	if got.Cluster != want.Cluster {
		return reject(ReasonCluster, fault.Unauthenticated, "certificate is for node %s of cluster %s, but this is cluster %s",
			got.Node, got.Cluster, want.Cluster).WithHint("check the address, or issue a certificate with the CA of cluster %s", want.Cluster)
	}
	if want.Node != "" && got.Node != want.Node {
		return reject(ReasonCertName, fault.Unauthenticated, "certificate belongs to node %s, but node %s was expected", got.Node, want.Node).
			WithHint("check the address of node %s and which certificate is installed there", want.Node)
	}
	return nil
}

// checkLocalValidity returns an error if the local certificate is outside its validity period. In
// that case the peer only aborts the handshake, without a useful reason.
func (c *Credentials) checkLocalValidity() error {
	_, err := nameWhenValid(c.current().cert.Leaf, time.Now())
	return err
}

// describeTLS converts a TLS handshake error into an error with a hint.
func (c *Credentials) describeTLS(err error) *fault.Error {
	if e, ok := errors.AsType[*fault.Error](err); ok {
		return e
	}
	if own := c.checkLocalValidity(); own != nil {
		return fault.As(own)
	}
	return reject(ReasonTLS, fault.Unauthenticated, "TLS handshake: %w", err).
		WithHint("check that the address is the peer port of an mcpraft node with a certificate for this cluster")
}
