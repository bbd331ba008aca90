package upstreams

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// serverCA returns the certificates in text without anything around them. Viewers can read the
// result, so any other PEM block is an error.
func serverCA(text string) (string, error) {
	var certificates []byte
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(block.Bytes); err != nil || block.Type != "CERTIFICATE" {
			return "", fault.InvalidField("server_ca", "must contain only valid certificates, and no private key")
		}
		certificates = append(certificates, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
	}
	if text != "" && certificates == nil {
		return "", fault.InvalidField("server_ca", "must contain a certificate in PEM format")
	}
	return string(certificates), nil
}

// validKeyPair checks the secret of a credential of kind certificate.
func validKeyPair(secret string) error {
	if _, err := tls.X509KeyPair([]byte(secret), []byte(secret)); err != nil {
		return fault.InvalidField("secret", "must be a certificate and its private key in PEM format: %s", strings.TrimPrefix(err.Error(), "tls: "))
	}
	return nil
}

// describeKeyPair returns the public details of a valid credential of kind certificate, and zero
// values for any other.
func describeKeyPair(r *adminapi.PutCredentialRequest) (subject string, expires record.LogTime) {
	pair, err := tls.X509KeyPair([]byte(r.Secret), []byte(r.Secret))
	if r.Kind != record.CredentialCertificate || err != nil || pair.Leaf == nil {
		return "", 0
	}
	names := slices.Concat([]string{pair.Leaf.Subject.String()}, pair.Leaf.DNSNames)
	for _, uri := range pair.Leaf.URIs {
		names = append(names, uri.String())
	}
	printable := strings.Map(func(c rune) rune {
		if !unicode.IsPrint(c) {
			return '?'
		}
		return c
	}, cmp.Or(names...))
	return safetext.Truncate(printable, record.MaxCertificateSubject, ""), record.LogTimeAt(pair.Leaf.NotAfter)
}

// checkCredentialKinds rejects a client certificate in place of a header, the reverse, and fixed headers of
// another kind. A credential can be created or replaced later, so nodes check the kind again when they use it.
func checkCredentialKinds(ctx context.Context, c *operation.Call, r *adminapi.PutUpstreamRequest) error {
	if r.Credential+r.ClientCredential+r.HeaderCredential == "" {
		return nil
	}
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	if c, err := view.Credential(0, r.Credential); err == nil && c.Kind == record.CredentialCertificate {
		return fault.InvalidField("credential", "%s is a client certificate", c.Name).
			WithHint("use --client-credential %s (in the API: client_credential)", c.Name)
	} else if c.Kind == record.CredentialVariables && r.URL != "" {
		return fault.InvalidField("credential", "%s has variables, which only a package can use", c.Name).WithHint("for a URL, use --header")
	}
	if c, err := view.Credential(0, r.ClientCredential); err == nil && c.Kind != record.CredentialCertificate {
		return fault.InvalidField("client_credential", "%s is not a client certificate", c.Name).
			WithHint("use --credential %s (in the API: credential)", c.Name)
	}
	if c, err := view.Credential(0, r.HeaderCredential); err == nil && c.Kind != record.CredentialHeader && !r.Disabled && r.Package == "" {
		return fault.InvalidField("header_credential", "%s has kind %s, not header", c.Name, c.Kind).
			WithHint("pass the headers with --header, or store them with: mcpraft credentials add NAME --header HEADER --value-file FILE")
	}
	return nil
}
