package upstream

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Credentials provides the cluster's credentials, keyed by the name in a record's Credential. Both
// methods must be safe for concurrent use.
type Credentials interface {
	// Get returns the header that carries the credential. For several headers, the names are
	// separated by commas and the values by newlines. Get may wait for an access token.
	Get(ctx context.Context, name string) (header, value string, err error)
	// Refused records that an upstream rejected the value, and reports whether another value may be
	// available.
	Refused(name, header, value string) bool
}

// A credential is one or more headers; see Credentials.
type credential struct {
	header string
	value  string
}

func (c *credential) equal(o *credential) bool {
	return c == o || c != nil && o != nil && *c == *o
}

// credential returns the credential to send to the upstream, or nil if there is none.
func (up *upstream) credential(ctx context.Context) (*credential, error) {
	if up.rec.Credential == "" {
		return up.ups.config.Secrets.get(up.rec.SecretRef)
	}
	if up.ups.config.Credentials == nil {
		return nil, fault.New(fault.Unavailable, "upstream %q requires credential %q, but this node has no cluster credentials", up.rec.Alias, up.rec.Credential)
	}
	header, value, err := up.ups.config.Credentials.Get(ctx, up.rec.Credential)
	if err != nil {
		return nil, err
	}
	return &credential{header: header, value: value}, nil
}

// invalidateCredential invalidates a rejected credential and reports whether to retry with a new
// value.
func (up *upstream) invalidateCredential(cred *credential) bool {
	if up.rec.Credential == "" {
		up.ups.config.Secrets.invalidate(up.rec.SecretRef)
		return false
	}
	if cred == nil || up.ups.config.Credentials == nil {
		return false
	}
	return up.ups.config.Credentials.Refused(up.rec.Credential, cred.header, cred.value)
}
