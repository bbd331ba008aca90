package credential

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// An Assertion is a platform's token file, with the only token endpoints that can receive it.
type Assertion struct {
	File      string
	TokenURLs []string
}

// Assertions holds the token files in a node's configuration, by name. A stored credential has only
// the name, so an API client chooses neither a file nor a new destination for it.
type Assertions map[string]Assertion

// File returns the path of the named token file, if tokenURL is allowed to receive it.
func (a Assertions) File(name, tokenURL string) (string, error) {
	switch assertion, ok := a[name]; {
	case !ok:
		return "", fault.New(fault.Invalid, "client assertion %.64q is not in the node's configuration", name).
			WithStep(fault.StepConfigure).
			WithHint("use the name of an entry of upstreams.client_assertions, or add the entry on every node and restart the nodes")
	case !slices.Contains(assertion.TokenURLs, tokenURL):
		return "", fault.New(fault.Invalid, "the node's configuration does not allow client assertion %q at this token URL", name).
			WithStep(fault.StepConfigure).
			WithHint("use a URL exactly as in upstreams.client_assertions.%s.token_urls, or add the URL on every node and restart the nodes", name)
	}
	return a[name].File, nil
}

// clientOf returns the client of a credential of kind oauth, and the authentication methods to try.
func (c *Credentials) clientOf(rec *record.Credential) (as oauth.Client, methods []string, err error) {
	as = oauth.Client{ID: rec.ClientID, Issuer: rec.Issuer}
	if rec.ClientAssertion != "" {
		file, err := c.c.Assertions.File(rec.ClientAssertion, rec.TokenURL)
		as.Asserter = oauth.TokenFile(file)
		return as, as.AssertionMethods(), err
	}
	secret, err := c.sealer.Open(secretPurpose, []byte(rec.Name), rec.Secret)
	if err != nil || rec.AuthMethod != record.AuthPrivateKey {
		as.Secret = string(secret)
		return as, []string{oauth.AuthBasic, oauth.AuthPost}, err
	}
	as.Asserter, err = oauth.ParseKey(string(secret))
	return as, as.AssertionMethods(), err
}
