// Package certexpiry finds the certificates that limit the life of a TLS setting, and reports when they need
// renewal. Describe each setting as a [Source], call [Inspect], and pass the result to [NewReport].
package certexpiry

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Period is the time before its expiry in which a certificate is reported.
const Period = 30 * 24 * time.Hour

// Values of Certificate.Kind. They are metric labels.
const (
	Leaf   = "leaf"   // the certificate that the node serves or presents
	Issuer = "issuer" // the intermediate or CA of the leaf that expires first
	CA     = "ca"     // among the CAs with which the node verifies a server, the CA that expires last
)

// A Source is a setting that names certificates.
type Source struct {
	Setting string
	// Load returns the chain that the node presents, leaf first, and the CAs of the setting. The chain is
	// empty if the node only verifies servers.
	Load      func() (chain, cas []*x509.Certificate, err error)
	Fix       string // the next step for the operator
	FixIssuer string // replaces Fix for an Issuer, unless it is empty
}

// A Certificate is a certificate that limits the life of a setting.
type Certificate struct {
	*x509.Certificate // nil if Err is set

	Setting, Kind, Fix string
	Err                error
}

// Inspect loads the sources, and returns at most one certificate of each kind for each source.
func Inspect(sources ...Source) (list []Certificate) {
	for _, s := range sources {
		add := func(c *x509.Certificate, kind, fix string) {
			list = append(list, Certificate{Certificate: c, Setting: s.Setting, Kind: kind, Fix: fix})
		}
		switch chain, cas, err := s.Load(); {
		case err != nil:
			list = append(list, Certificate{Setting: s.Setting, Fix: s.Fix, Err: err})
		case len(chain) > 0:
			add(chain[0], Leaf, s.Fix)
			if issuer := firstIssuerToExpire(chain[0], slices.Concat(chain[1:], cas)); issuer != nil {
				add(issuer, Issuer, cmp.Or(s.FixIssuer, s.Fix))
			}
		case len(cas) > 0: // the server can use any of them, and bundles contain expired CAs
			add(slices.MaxFunc(cas, byExpiry), CA, s.Fix)
		}
	}
	return list
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// firstIssuerToExpire follows the signatures from c through candidates, which it modifies. It prefers
// the latest version of a renewed issuer. It returns nil if no candidate has signed c.
func firstIssuerToExpire(c *x509.Certificate, candidates []*x509.Certificate) (first *x509.Certificate) {
	slices.SortFunc(candidates, func(a, b *x509.Certificate) int { return byExpiry(b, a) })
	for !bytes.Equal(c.RawIssuer, c.RawSubject) || c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) != nil {
		i := slices.IndexFunc(candidates, func(issuer *x509.Certificate) bool {
			return bytes.Equal(issuer.RawSubject, c.RawIssuer) && c.CheckSignatureFrom(issuer) == nil
		})
		if i < 0 {
			break
		}
		c, candidates = candidates[i], slices.Delete(slices.Clone(candidates), i, i+1)
		if first == nil || byExpiry(c, first) < 0 {
			first = c
		}
	}
	return first
}

// RenewAt returns when c starts to need attention: Period before it expires, or at the last third of a
// short lifetime.
func (c Certificate) RenewAt() time.Time {
	return c.NotAfter.Add(-min(Period, c.NotAfter.Sub(c.NotBefore)/3))
}

// Valid reports whether now is in the validity period of c.
func (c Certificate) Valid(now time.Time) bool {
	return c.Err == nil && !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}

// Describe returns the state of c as a sentence without its next step.
func (c Certificate) Describe(now time.Time) string {
	if c.Err != nil {
		return fmt.Sprintf("cannot read the certificate of %s, so its expiry is unknown: %v", c.Setting, c.Err)
	}
	name := "the certificate"
	if c.Kind != Leaf {
		name = fmt.Sprintf("the CA certificate %.64q", cmp.Or(c.Subject.CommonName, c.Subject.String()))
	}
	state, at := "expires", c.NotAfter
	if now.After(c.NotAfter) {
		state = "expired"
	} else if now.Before(c.NotBefore) {
		state, at = "becomes valid only", c.NotBefore
	}
	return fmt.Sprintf("%s of %s %s at %s", name, c.Setting, state, at.UTC().Format(time.RFC3339))
}

// A Report has a line for each certificate that is not valid for another Period. Nodes exchange it.
type Report struct {
	Problems []string `cbor:"1,keyasint,omitempty"`
	Notices  []string `cbor:"2,keyasint,omitempty"` // short-lived certificates before their RenewAt
}

// NewReport describes list. Settings that share a certificate and a next step share a line.
func NewReport(list []Certificate, now time.Time) (r Report) {
	for list = slices.Clone(list); len(list) > 0; {
		c, settings := list[0], []string{list[0].Setting}
		list = slices.DeleteFunc(list[1:], func(other Certificate) bool {
			same := c.Err == nil && c.Equal(other.Certificate) && c.Fix == other.Fix
			if same {
				settings = append(settings, other.Setting)
			}
			return same
		})
		c.Setting = strings.Join(settings, ", ")
		switch line := c.Describe(now) + "; " + c.Fix; {
		case !c.Valid(now) || now.After(c.RenewAt()):
			r.Problems = append(r.Problems, line)
		case c.NotAfter.Sub(now) < Period:
			r.Notices = append(r.Notices, line)
		}
	}
	return r
}

// Chain returns the certificates of a tls.Certificate. It omits those that cannot be parsed.
func Chain(der [][]byte) (chain []*x509.Certificate) {
	for _, block := range der {
		if c, err := x509.ParseCertificate(block); err == nil {
			chain = append(chain, c)
		}
	}
	return chain
}
