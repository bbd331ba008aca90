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
	pair, err := c.loadCertificate(ctx, name)
	if err != nil {
		return nil, unusable(name, err)
	}
	return &pair, nil
}

// current reads the named credential from the replica.
func (c *Credentials) current(ctx context.Context, name string) (record.Credential, error) {
	read := func(mode raftnode.ReadMode) (record.Credential, error) {
		view, _, err := c.replica.Read(ctx, raftnode.ReadOptions{Mode: mode})
		if err != nil {
			return record.Credential{}, err
		}
		defer view.Close()
		return view.Credential(0, name)
	}
	rec, err := read(raftnode.Any)
	if fault.Of(err) == fault.NotFound { // it could be newer than this replica
		return read(raftnode.Linearizable)
	}
	return rec, err
}

func (c *Credentials) loadCertificate(ctx context.Context, name string) (none tls.Certificate, err error) {
	rec, err := c.current(ctx, name)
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
