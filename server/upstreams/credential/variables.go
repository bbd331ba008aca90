package credential

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Variables returns the variables that u gets from the named credential, or nil if it has another kind. It reads the
// replica on every call, so each process starts with the current values. Errors are Unavailable.
func (c *Credentials) Variables(ctx context.Context, u *record.Upstream, name string) (values map[string]string, err error) {
	rec, err := c.currentFor(ctx, u, name)
	if err == nil {
		values, err = c.OpenVariables(&rec)
	}
	if err != nil {
		return nil, unusable(name, err)
	}
	return values, nil
}

// OpenVariables returns the variables in rec, or nil if it has another kind.
func (c *Credentials) OpenVariables(rec *record.Credential) (map[string]string, error) {
	if rec.Kind != record.CredentialVariables {
		return nil, nil
	}
	secret, err := c.sealer.Open(secretPurpose, []byte(rec.Name), rec.Secret)
	if err != nil {
		return nil, err
	}
	return rec.Environment(string(secret))
}
