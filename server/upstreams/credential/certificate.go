package credential

import (
	"context"
	"crypto/tls"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Certificate returns the TLS client certificate in the named credential. It reads the replica on
// every call, so each handshake uses the current certificate. Errors are Unavailable.
func (c *Credentials) Certificate(ctx context.Context, name string) (*tls.Certificate, error) {
	pair, err := c.loadCertificate(ctx, name, raftnode.Any)
	if fault.Of(err) == fault.NotFound { // it could be newer than this replica
		pair, err = c.loadCertificate(ctx, name, raftnode.Linearizable)
	}
	if err != nil {
		return nil, unusable(name, err)
	}
	return &pair, nil
}

func (c *Credentials) loadCertificate(ctx context.Context, name string, mode raftnode.ReadMode) (none tls.Certificate, err error) {
	view, _, err := c.replica.Read(ctx, raftnode.ReadOptions{Mode: mode})
	if err != nil {
		return none, err
	}
	defer view.Close()
	rec, err := view.Credential(0, name)
	if err != nil {
		return none, err
	}
	if rec.Kind != record.CredentialCertificate {
		return none, fault.New(fault.Invalid, "it is not a client certificate")
	}
	text, err := c.sealer.Open(secretPurpose, []byte(name), rec.Secret)
	if err != nil {
		return none, err
	}
	return tls.X509KeyPair(text, text)
}
