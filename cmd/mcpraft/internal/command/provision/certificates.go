package provision

import (
	"cmp"
	"crypto/x509"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

func (n node) certFile() string { return nodesDir + n.Name + ".crt" }
func (n node) keyFile() string  { return nodesDir + n.Name + ".key" }

// sharedName returns a name that every node's certificate has, because nginx verifies all servers of
// an upstream against one name. The name needs no DNS record.
func (c *cluster) sharedName() string { return c.config.Cluster.Name + cli.SharedNameSuffix }

// certificate returns the certificate of n, or nil if its pair is missing or damaged.
func (d directory) certificate(n node) *x509.Certificate {
	pair, _ := savedfile.KeyPair(d.path(n.certFile()), d.path(n.keyFile()))
	return pair.Leaf
}

// issueCertificates issues the certificates that are missing or that renew selects. Only then does it
// need the CA's key. A validity of 0 repeats the lifetime of the existing certificates.
func (d directory) issueCertificates(c *cluster, renew func(node) bool, validity time.Duration) error {
	var needed []node
	for _, n := range c.nodes {
		cert := d.certificate(n)
		if cert != nil {
			validity = cmp.Or(validity, cert.NotAfter.Sub(cert.NotBefore).Truncate(time.Hour)) // without the backdating
		}
		if cert == nil || renew(n) || cert.VerifyHostname(n.Host) != nil || cert.VerifyHostname(c.sharedName()) != nil {
			needed = append(needed, n)
		}
	}
	if len(needed) == 0 {
		return nil
	}
	ca, err := d.loadCA(c.config.Cluster.Name)
	if err != nil {
		return err
	}
	for _, n := range needed {
		pair, err := ca.Issue(n.Name, []string{n.Host, c.sharedName()}, cmp.Or(validity, peer.CAValidity))
		if err != nil {
			return err
		}
		if err := errors.Join(d.write(n.keyFile(), pair.Key, private), d.write(n.certFile(), pair.Cert, private)); err != nil {
			return err
		}
	}
	return nil
}

// certificates returns the certificates in a file, or nothing if the file is missing or damaged.
func (d directory) certificates(name string) []*x509.Certificate {
	list, _ := savedfile.Certificates(d.path(name))
	return list
}

// loadCA returns the CA in ca.crt to which ca.key belongs.
func (d directory) loadCA(cluster string) (*peer.CA, error) {
	trusted, err := savedfile.Certificates(d.path(bundle.CACert))
	if err != nil {
		return nil, d.unusable(bundle.CACert, err)
	}
	key, err := d.read(caKeyFile)
	if err != nil {
		return nil, err
	}
	for _, cert := range trusted {
		switch ca, err := peer.ParseCA(peer.Pair{Cert: encodePEM(cert), Key: key}); {
		case err != nil:
		case ca.Cluster() != cluster:
			return nil, fault.New(fault.Invalid, "invalid cluster.name %q: the CA belongs to cluster %s", cluster, ca.Cluster()).
				WithHint("restore the name in %s; a cluster cannot be renamed", d.path(sharedFile))
		default:
			return ca, nil
		}
	}
	return nil, d.unusable(caKeyFile, errors.New("it is not the key of a cluster CA in "+bundle.CACert))
}

// isIssuedBy reports whether ca has signed the certificate of n.
func (d directory) isIssuedBy(n node, ca *peer.CA) bool {
	roots, cert := x509.NewCertPool(), d.certificate(n)
	if cert == nil || !roots.AppendCertsFromPEM(ca.Pair().Cert) {
		return false
	}
	_, err := cert.Verify(x509.VerifyOptions{Roots: roots})
	return err == nil
}
